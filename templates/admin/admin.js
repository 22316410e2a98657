// Brings what is shown up to date every few seconds. The page is whole without it. Open folds, the focus and the rows of a list
// stay where they are, and the screen names whatever is not up to date.
"use strict";
(() => {
  const PAUSE = 5000;
  const all = (selector, within = document) => [...within.querySelectorAll(selector)];
  const make = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const [main, results] = [document.querySelector("main"), document.getElementById("results")];
  // Every page has the notices of held channels, also one that must not be asked for again.
  if (!document.querySelector("[data-live]:not([data-live=held])")) return;

  let paused = false;
  const button = make("button", { type: "button", className: "plain", textContent: "Pause updates" });
  button.addEventListener("click", () => {
    paused = !paused;
    button.textContent = paused ? "Resume updates" : "Pause updates";
    if (paused) showStale("Updates are paused."); else renew();
  });
  document.querySelector("footer").append(button);

  // An update closes no fold, and opens none that the visitor has closed.
  const nameOf = (fold) => fold.id || fold.querySelector("summary").textContent;
  const closed = new Set();
  document.addEventListener("click", (event) => {
    const fold = event.target.closest?.("summary")?.parentElement;
    // The fold toggles after this event.
    if (fold?.open) closed.add(nameOf(fold)); else if (fold) closed.delete(nameOf(fold));
  });

  function keepFolds(part, next) {
    const open = new Set(all("details[open]", part).map(nameOf));
    for (const fold of all("details", next)) fold.open = open.has(nameOf(fold)) || (fold.open && !closed.has(nameOf(fold)));
  }

  // The server carries out a form with the same id only once. So a form keeps its id for as long as the page offers it.
  function keepFormIds(part, next) {
    const purpose = (form) => JSON.stringify([
      form.getAttribute("action"),
      all("[type=hidden]:not([name=form_id]), button", form).map((field) => field.value),
    ]);
    const ids = new Map(all("[name=form_id]", part).map((field) => [purpose(field.form), field.value]));
    for (const field of all("[name=form_id]", next)) field.value = ids.get(purpose(field.form)) ?? field.value;
  }

  // Says what an element does. The focus never passes to one that does something else, such as the button of another customer.
  function identity(element) {
    const form = element.matches("form, button") ? element.closest("form") : null;
    return JSON.stringify([
      element.nodeName,
      ["id", "name", "value"].map((name) => element.getAttribute(name)),
      // The links of the overview have a time that moves on.
      element.getAttribute("href")?.replace(/\b(since|until)=[^&]*/, ""),
      element.matches("summary") && nameOf(element.parentElement),
      form && [form.getAttribute("action"), all("[type=hidden]", form).map((field) => field.value)],
    ]);
  }

  // Changes only what differs, so that a screen reader does not repeat the rest.
  function patch(old, next) {
    const [olds, nexts] = [[...old.childNodes], [...next.childNodes]];
    if (olds.length !== nexts.length) return old.replaceChildren(...nexts);
    olds.forEach((one, index) => {
      const other = nexts[index];
      if (one.isEqualNode(other)) return;
      if (!one.tagName || !other.tagName || identity(one) !== identity(other)) return one.replaceWith(other);
      for (const name of one.getAttributeNames()) if (!other.hasAttribute(name)) one.removeAttribute(name);
      for (const { name, value } of other.attributes) one.setAttribute(name, value);
      patch(one, other);
    });
  }

  // Returns what the visitor must do before the part can change, if anything.
  function obstacle(part) {
    // An old headline would mislead most.
    if (part.dataset.live === "headline") return null;
    if (part.querySelector("details[name][open]")) return "Answer or close the question to update it.";
    if (all("input[type=email]", part).some((input) => input.value)) return "Send or clear the address to update it.";
    const selection = getSelection();
    const isSelected = !selection.isCollapsed && selection.getRangeAt(0).intersectsNode(part);
    return isSelected ? "Click beside the selected text to update it." : null;
  }

  // Returns the obstacle if the part stays behind.
  function renewPart(part, next) {
    keepFolds(part, next);
    keepFormIds(part, next);
    const isSame = part.innerHTML === next.innerHTML;
    const remedy = isSame ? null : obstacle(part);
    part.classList.toggle("behind", Boolean(remedy));
    if (isSame || remedy) return remedy;
    const focused = part.contains(document.activeElement) ? document.activeElement : null;
    const wanted = focused && identity(focused);
    patch(part, next);
    if (focused && !focused.isConnected) {
      const same = all(focused.localName, part).find((one) => identity(one) === wanted);
      // Tab then goes on from the part, and not from the top of the page.
      if (!same) part.tabIndex = -1;
      (same ?? part).focus({ preventScroll: true });
    }
    return null;
  }

  const rowsIn = (list) => (list ? all("tr[data-row]", list) : []);

  // Rows are updated in their places, so that the visitor ticks the one that was meant. A link offers the new ones.
  function renewList(fresh) {
    if (!rowsIn(results).length) {
      const remedy = renewPart(results, fresh);
      offerSelectAll();
      return remedy;
    }
    // A list without rows has no count.
    if (!rowsIn(fresh).length) results.querySelector("[data-live=count]").replaceChildren();
    const unseen = new Map(rowsIn(fresh).map((row) => [row.dataset.row, row]));
    const [body, next] = [results.querySelector("tbody"), make("tbody")];
    for (const node of body.childNodes) {
      const id = node.dataset?.row;
      const row = next.appendChild(unseen.get(id) ?? node.cloneNode(true));
      if (!id) continue;
      const isDeleted = !unseen.delete(id);
      if (!isDeleted && !fresh.dataset.left.includes(id)) continue;
      row.classList.add("left");
      if (isDeleted) row.querySelector(".mark").replaceChildren();
      row.querySelector(".mark").append(make("span", { className: "sub", textContent: isDeleted ? "Deleted" : "Left the list" }));
    }
    const left = all(".left", next).length;
    const changes = make("p");
    if (left) changes.append(left === 1 ? "1 row no longer matches. " : `${left} rows no longer match. `);
    if (unseen.size) changes.append("Some deliveries are new. ");
    if (changes.firstChild) changes.append(make("a", { href: results.dataset.source, textContent: "Reload the list" }));
    patch(results.querySelector(".changes"), changes);
    return renewPart(body, next);
  }

  function offerSelectAll() {
    const head = results?.querySelector("th.pick");
    if (!head || head.querySelector("input")) return;
    const box = make("input", { type: "checkbox", ariaLabel: "Select all of this page" });
    box.addEventListener("change", () => {
      for (const one of all("td.pick input")) one.checked = box.checked;
    });
    head.replaceChildren(box);
  }
  offerSelectAll();

  // `silent` is about the whole page, so that an old page does not look like good news. `partly` is about the marked parts.
  const silent = make("p", { className: "attention silent", role: "alert" });
  const partly = make("p", { className: "why held partly", role: "alert" });
  const inWords = (time) => `${time.toISOString().slice(0, 19).replace("T", " ")} UTC`;
  let renewedAt = new Date(performance.timeOrigin);
  let wholeAt = renewedAt;

  function showStale(why, remedy) {
    const since = inWords(renewedAt);
    const text = `${why} This page has not been updated since ${since}. `;
    for (const well of all(".well")) well.textContent = `Nothing was wrong at ${since}.`;
    for (const headline of all(".headline")) {
      Object.assign(headline, { className: "headline warning", textContent: "It is unknown whether resets and logouts are being delivered." });
    }
    partly.remove();
    // A screen reader repeats an alert at each change.
    if (silent.isConnected && silent.firstChild.data === text) return;
    silent.replaceChildren(text);
    if (remedy) silent.append(make("a", { href: location.href.split("#")[0], textContent: remedy }));
    main.prepend(silent);
  }

  function showBehind(remedy) {
    if (!remedy) {
      wholeAt = renewedAt;
      return partly.remove();
    }
    const text = `The marked part has not been updated since ${inWords(wholeAt)}. ${remedy}`;
    if (partly.isConnected && partly.textContent === text) return;
    partly.textContent = text;
    main.append(partly);
  }

  // Answers can overtake each other.
  let [asked, answered] = [0, 0];

  async function renew() {
    if (paused || document.hidden) return;
    const [askedAt, number] = [new Date(), ++asked];
    const shown = rowsIn(results).map((row) => row.dataset.row).join("+");
    const url = results ? `${results.dataset.source}&shown=${shown}` : location.href;
    let answer, fresh;
    try {
      answer = await fetch(url, { headers: { accept: "text/html" }, signal: AbortSignal.timeout(20000) });
      fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
    } catch {
      // A redirect to a login on another site ends here too.
      return showStale("No answer from Postrider.", "Reload");
    }
    if (paused || number < answered) return;
    answered = number;
    if (answer.status >= 500) return showStale("No answer from Postrider or its database.", "Reload");
    if (!fresh.querySelector("header nav") && answer.status !== 404) return showStale("You are no longer signed in.", "Sign in again");
    const list = fresh.getElementById("results");
    if (!answer.ok || answer.redirected || (results && !list)) return showStale("Postrider no longer shows this page.", "Reload");
    renewedAt = askedAt;
    silent.remove();
    const remedies = all("[data-live]").map((part) => {
      const next = fresh.querySelector(`[data-live="${part.dataset.live}"]`);
      return next && renewPart(part, next);
    });
    if (results) remedies.push(renewList(list));
    showBehind(remedies.find(Boolean));
  }

  const again = () => setTimeout(() => renew().finally(again), PAUSE);
  again();
  // A hidden tab is not updated.
  document.addEventListener("visibilitychange", renew);
})();

// The server takes a form with the same id for a repeat. It is none if the visitor has come back to this page, or has sent the
// form into another tab.
(() => {
  function renewFormIds() {
    const id = crypto.getRandomValues(new Uint32Array(4)).join("-");
    for (const field of document.querySelectorAll("[name=form_id]")) field.value = id;
  }
  addEventListener("pageshow", (event) => event.persisted && renewFormIds());
  document.addEventListener("click", (event) => {
    if (event.target.closest?.("button")?.form?.method !== "post") return;
    // After a quick answer, the second click of a double click hits the next page, and perhaps another row's button.
    if (event.detail > 1) event.preventDefault();
    else if (event.ctrlKey || event.metaKey || event.shiftKey) setTimeout(renewFormIds);
  });
})();

// Offers to copy a new secret.
(() => {
  const secret = document.querySelector(".secret");
  if (!secret) return;
  // A reload sends this page's form again, and the server forgets a form after a day. It shows the secret for ten minutes.
  setTimeout(() => history.replaceState(null, "", document.getElementById("done").href), 10 * 60 * 1000);
  if (!navigator.clipboard) return;
  const copy = document.createElement("button");
  copy.textContent = "Copy";
  copy.addEventListener("click", () => {
    const say = (words) => () => { copy.textContent = words; };
    navigator.clipboard.writeText(secret.textContent).then(say("Copied"), say("Select it and copy it by hand"));
  });
  secret.after(copy);
})();

// Escape closes an open question or menu.
document.addEventListener("keydown", (event) => {
  if (event.key !== "Escape") return;
  for (const question of document.querySelectorAll("details[open]:has(> .ask, > form)")) {
    question.open = false;
    question.querySelector("summary").focus();
  }
});

// Times are in UTC. The pointer also shows them in the visitor's time zone.
document.addEventListener("mouseover", (event) => {
  const time = event.target.closest?.("time[datetime]");
  if (!time || time.title.includes("\n")) return;
  time.title += `\n${new Date(time.dateTime).toLocaleString()} here`;
});
