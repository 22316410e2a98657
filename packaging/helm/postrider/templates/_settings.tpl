{{/* The text of a database's settings file. */}}
{{- define "postrider.settings" -}}
{{- $replacedBy := dict
  "DATABASE_URL" "the database's `url`"
  "POSTRIDER_ADMIN_PAGE" "`adminPage`"
  "POSTRIDER_LISTEN" "`listenAddress`"
  "POSTRIDER_MIGRATE" "`migration.enabled`"
  "POSTRIDER_SETTINGS" "`settings`" }}
{{- range $name, $value := .settings }}
  {{- if hasKey $replacedBy $name }}
    {{- fail (printf "`settings` has %s, which the chart sets: use %s" $name (get $replacedBy $name)) }}
  {{- end }}
  {{- if or (not (regexMatch "^POSTRIDER_[A-Z_]+$" $name)) (hasPrefix "POSTRIDER_SECRET_" $name) }}
    {{- fail (printf "`settings` has %s, which is no setting of Postrider: put other variables in `env`" $name) }}
  {{- end }}
  {{- $text := toJson $value }}
  {{- if kindIs "string" $value }}
    {{- $text = $value }}
  {{- else if kindIs "slice" $value }}
    {{- $text = join "," $value }}
  {{- else if kindIs "invalid" $value }}
    {{- $text = "" }}
  {{- else if and (kindIs "bool" $value) (has $name (list "POSTRIDER_SEND" "POSTRIDER_WAKE_UPS")) }}
    {{- /* YAML reads on and off as true and false. */}}
    {{- $text = ternary "on" "off" $value }}
  {{- end }}
  {{- if regexMatch "://[^/@,]*:[^/@,]*@" $text }}
    {{- fail (printf "%s has a password, which every reader of pods would see: put it in one of `secrets`, such as the key smtp-urls" $name) }}
  {{- end }}
  {{- $quote := ternary "\"" "'" (contains "'" $text) }}
  {{- if or (contains "\n" $text) (contains $quote $text) }}
    {{- fail (printf "%s has a line break or both kinds of quotes, which a settings file cannot hold: put it in `env`" $name) }}
  {{- end }}
  {{- printf "%s=%s%s%s\n" $name $quote $text $quote }}
{{- end }}
{{- end }}

{{/* Warns of a database's settings that seem to hold a key. A path can look like a key, so the chart refuses neither. */}}
{{- define "postrider.keyWarnings" -}}
{{- range $name, $value := .settings }}
  {{- if and $value (regexMatch "_(KEYS?|CREDENTIALS)$" $name) (ne $name "POSTRIDER_SSF_TOKEN_KEYS") }}
    {{- $hasKey := false }}
    {{- range join "," $value | splitList "," | compact }}
      {{- /* Base64 has slashes too, but no dot or underscore, and a key takes over 40 characters. */}}
      {{- $isPath := regexMatch "^(/.*|[\\w/.@ -]*[.][\\w/.@ -]+(#.*)?)$" (trim .) }}
      {{- $isBase64 := and (regexMatch "^[A-Za-z0-9+/]{43,}=*$" (trim .)) (regexMatch "[A-Z]" .) }}
      {{- $hasKey = or $hasKey $isBase64 (not (or $isPath (eq (trim .) "none"))) }}
    {{- end }}
    {{- if $hasKey }}
WARNING: {{ $name }} of {{ $.name }} seems to hold a key, which every reader of pods can see. If so, put a new key in one
of `secrets`, and name its file in /etc/postrider/credentials.
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
