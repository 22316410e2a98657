{{/*
The `env`, `volumes` and `volumeMounts` that the migration takes from the pods, as JSON. It takes a list: a database, and
whether this is the first installation.

The variables may name files on the volumes. But the Job runs before Helm creates the objects of the release, so it must not
wait for any of them.
*/}}
{{- define "postrider.inherited" -}}
{{- $database := deepCopy (first .) }}
{{- $isInstall := last . }}
{{- $env := list }}
{{- $volumes := list }}
{{- $mounts := list }}
{{- if and $database.env (not (hasKey $database.migration "env")) }}
  {{- $env = $database.env }}
  {{- $references := list }}
  {{- range $env }}
    {{- $references = concat $references (values (pick (.valueFrom | default dict) "secretKeyRef" "configMapKeyRef")) }}
  {{- end }}
  {{- range $volume := $database.volumes }}
    {{- range append (dig "projected" "sources" list $volume) $volume }}
      {{- $references = concat $references (values (pick . "secret" "configMap")) }}
    {{- end }}
    {{- /* A claim cannot be optional. */}}
    {{- $isKept := not (and $isInstall $volume.persistentVolumeClaim) }}
    {{- $own := list }}
    {{- range $database.volumeMounts }}
      {{- if eq .name $volume.name }}
        {{- $own = append $own . }}
        {{- $isKept = or $isKept (contains (trimSuffix "/" .mountPath) (toJson $env)) }}
      {{- end }}
    {{- end }}
    {{- if $isKept }}
      {{- $volumes = append $volumes $volume }}
      {{- $mounts = concat $mounts $own }}
    {{- end }}
  {{- end }}
  {{- range compact $references }}
    {{- $_ := set . "optional" true }}
  {{- end }}
{{- end }}
{{- toJson (dict "env" $env "volumes" $volumes "volumeMounts" $mounts) }}
{{- end }}
