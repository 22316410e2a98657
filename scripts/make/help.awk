# Prints the targets of makefiles by task, in 80 columns: awk -f scripts/make/help.awk Makefile
# With `-v check=yes` it prints only faults. Each rule needs one of two comments above it:
#
#     ## TASK: text           lists the rule's targets under TASK; more lines that start with ## continue the text
#     ## Part of TARGET.      leaves them out

function fault(place, text) {
    printf "%s: %s\n", place, text >"/dev/stderr"
    failed = 1
}

function entry(names, text,    words, count, i, line, lines) {
    line = sprintf("  %-16s", names)
    if (length(line) > 18) {
        lines = line "\n"
        line = sprintf("%18s", "")
    }
    count = split(text, words, " ")
    for (i = 1; i <= count; i++) {
        if (length(line " " words[i]) > 80) {
            lines = lines line "\n"
            line = sprintf("%18s", "")
        }
        line = line " " words[i]
    }
    return lines line "\n"
}

/^## / { comment = comment (comment == "" ? "" : " ") substr($0, 4) }

# A rule, but neither a variable of a target nor a special target such as .PHONY.
/^[^\t #.][^=]*:/ && !/^[^;#]*=/ {
    names = substr($0, 1, index($0, ":") - 1)
    for (i = split(names, each, " "); i > 0; i--) targets[each[i]] = 1
    if (comment ~ /^Part of [^ ]+\.$/) {
        wholes[FILENAME ":" FNR] = substr(comment, 9, length(comment) - 9)
    } else if (match(comment, /^[A-Z][a-z ]*: /)) {
        task = substr(comment, 1, RLENGTH - 2)
        if (!(task in entries)) tasks[++task_count] = task
        gsub(/ +/, ", ", names)
        entries[task] = entries[task] entry(names, substr(comment, RLENGTH + 1))
    } else {
        fault(FILENAME ":" FNR, "`make help-all` does not list " names ". Write `## TASK: text` or `## Part of TARGET.` above the rule.")
    }
    comment = ""
}

END {
    for (place in wholes) if (!(wholes[place] in targets)) fault(place, "the rule is a part of " wholes[place] ", which is no target.")
    for (i = 1; !check && i <= task_count; i++) printf "%s%s\n%s", (i > 1 ? "\n" : ""), tasks[i], entries[tasks[i]]
    exit failed
}
