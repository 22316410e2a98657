// Brings what is shown up to date every few seconds. The page is whole without it. Nothing moves, no selection is lost, and
// a part that the visitor is using stays as it is.
"use strict";
(() => {
  const PAUSE = 5000;
  const parts = () => document.querySelectorAll("[data-live]");
  const table = document.querySelector("table[data-rows]");
  // Every page has the notices of held channels, also one that must not be asked for again.
  if (![...parts()].some((part) => part.dataset.live !== "held")) return;

  const button = document.createElement("button");
  button.type = "button";
  button.className = "plain";
  let paused = false;
  const label = () => { button.textContent = paused ? "Resume updates" : "Pause updates"; };
  button.addEventListener("click", () => {
    paused = !paused;
    label();
    if (paused) showStale("Updates are paused."); else renew();
  });
  label();
  const behind = document.createElement("span");
  document.querySelector("footer").append(behind, button);

  // A card that the visitor has opened or closed stays so.
  const HEAD = "[data-live] details.card > summary";
  const nameOf = (card) => card.id || card.closest("[data-live]").dataset.live;
  const chosen = new Map();
  document.addEventListener("click", (event) => {
    const card = event.target.closest?.(HEAD)?.parentElement;
    // The card toggles after this event.
    if (card) chosen.set(nameOf(card), !card.open);
  });

  // The head of a card keeps the focus after a click. That must not stop the card's updates.
  const inUse = (part) =>
    (part.contains(document.activeElement) && !document.activeElement.matches(HEAD)) ||
    part.querySelector("details[open]:not(.card)") ||
    !getSelection().isCollapsed;

  function renewPart(part, next) {
    const cards = new Map([...next.querySelectorAll("details.card")].map((card) => [nameOf(card), card]));
    for (const [name, isOpen] of chosen) cards.get(name)?.toggleAttribute("open", isOpen);
    if (part.innerHTML === next.innerHTML) return;
    const focused = part.contains(document.activeElement) && nameOf(document.activeElement.parentElement);
    part.replaceChildren(...next.childNodes);
    cards.get(focused)?.querySelector("summary").focus({ preventScroll: true });
  }

  function renewRows(fresh) {
    const known = new Map([...table.querySelectorAll("tr[data-row]")].map((row) => [row.dataset.row, row]));
    let newer = 0;
    for (const row of fresh.querySelectorAll("tr[data-row]")) {
      const old = known.get(row.dataset.row);
      if (!old) { newer += 1; continue; }
      // The cell with the checkbox and the link stay: they may have the focus.
      [...row.cells].forEach((cell, index) => {
        const cellBefore = old.cells[index];
        const isFree = !cell.classList.contains("pick") && !cellBefore.contains(document.activeElement);
        if (cell.tagName === "TD" && isFree && cellBefore.innerHTML !== cell.innerHTML) {
          cellBefore.replaceChildren(...cell.childNodes);
        }
      });
    }
    let notice = document.querySelector(".newer");
    if (newer && !notice) {
      notice = document.createElement("a");
      notice.className = "newer";
      notice.href = location.href;
      document.querySelector("[data-live=count]").after(notice);
    }
    if (notice) notice.textContent = newer ? `${newer} changed meanwhile: show` : "";
  }

  // Shown while the page cannot update itself, so that an old page does not look like good news.
  const silent = document.createElement("p");
  silent.className = "attention silent";
  silent.setAttribute("role", "alert");
  const inWords = (time) => `${time.toISOString().slice(0, 19).replace("T", " ")} UTC`;
  let renewedAt = new Date(performance.timeOrigin);
  let wholeAt = renewedAt;

  function showStale(why, remedy) {
    const since = inWords(renewedAt);
    const text = `${why} This page has not been updated since ${since}. `;
    for (const well of document.querySelectorAll(".well")) well.textContent = `Nothing was wrong at ${since}.`;
    // A screen reader repeats an alert at each change.
    if (silent.isConnected && silent.firstChild.data === text) return;
    silent.replaceChildren(text);
    if (remedy) silent.append(Object.assign(document.createElement("a"), { href: location.href.split("#")[0], textContent: remedy }));
    document.querySelector("main").prepend(silent);
  }

  async function renew() {
    if (paused || document.hidden) return;
    const askedAt = new Date();
    let answer, fresh;
    try {
      answer = await fetch(location.href, { headers: { accept: "text/html" }, signal: AbortSignal.timeout(20000) });
      fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
    } catch {
      // A redirect to a login on another site ends here too.
      return showStale("No answer from Postrider.", "Reload");
    }
    if (paused) return;
    if (answer.status >= 500) return showStale("No answer from Postrider or its database.", "Reload");
    if (!fresh.querySelector("header nav") && answer.status !== 404) return showStale("You are no longer signed in.", "Sign in again");
    if (!answer.ok || answer.redirected) return showStale("Postrider no longer shows this page.", "Reload");
    renewedAt = askedAt;
    silent.remove();
    let isWhole = true;
    for (const part of parts()) {
      const next = fresh.querySelector(`[data-live="${part.dataset.live}"]`);
      if (next && inUse(part)) isWhole = false;
      else if (next) renewPart(part, next);
    }
    if (isWhole) wholeAt = renewedAt;
    behind.textContent = isWhole ? "" : `The part that you are using has not been updated since ${inWords(wholeAt)}.`;
    if (table) renewRows(fresh);
  }

  const again = () => setTimeout(() => renew().finally(again), PAUSE);
  again();
  // A hidden tab is not updated.
  document.addEventListener("visibilitychange", renew);
})();

// One checkbox for all of the page.
(() => {
  const head = document.querySelector("table[data-rows] th.pick");
  if (!head) return;
  const all = document.createElement("input");
  all.type = "checkbox";
  all.setAttribute("aria-label", "Select all of this page");
  all.addEventListener("change", () => {
    for (const box of document.querySelectorAll("td.pick input")) box.checked = all.checked;
  });
  head.replaceChildren(all);
})();

// The page with a new secret answers a form. A reload leads to the receiver instead of sending the form again.
(() => {
  const [sheet, secret] = [document.querySelector("[data-address]"), document.querySelector(".secret")];
  if (!sheet) return;
  history.replaceState(null, "", sheet.dataset.address);
  if (!navigator.clipboard) return;
  const copy = document.createElement("button");
  copy.textContent = "Copy";
  copy.addEventListener("click", () => {
    const say = (words) => () => { copy.textContent = words; };
    navigator.clipboard.writeText(secret.textContent).then(say("Copied"), say("Select it and copy it by hand"));
  });
  secret.after(copy);
})();

// Times are in UTC. The pointer also shows them in the visitor's time zone.
document.addEventListener("mouseover", (event) => {
  const time = event.target.closest?.("time[datetime]");
  if (!time || time.title.includes("\n")) return;
  time.title += `\n${new Date(time.dateTime).toLocaleString()} here`;
});
