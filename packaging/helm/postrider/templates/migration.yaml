{{- range include "postrider.databases" . | fromJsonArray }}
{{- if .migration.enabled }}
{{- $inherited := include "postrider.inherited" (list . $.Release.IsInstall) | fromJson }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .fullname }}-migrate
  labels: {{- toYaml .labels | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 3
  {{- /* `helm upgrade --reuse-values` keeps the defaults of the earlier chart. */}}
  activeDeadlineSeconds: {{ .migration.activeDeadlineSeconds | default 7200 | int }}
  # Helm never removes the Job of a database that has left the list. A day leaves time to read its log.
  ttlSecondsAfterFinished: 86400
  podFailurePolicy:
    rules:
      # Exit code 2 means wrong settings, which another try cannot fix.
      - action: FailJob
        onExitCodes: { operator: In, values: [2] }
  template:
    metadata:
      labels: {{- merge (dict "app.kubernetes.io/component" "migrate") .selector .podLabels | toYaml | nindent 8 }}
      annotations: {{- include "postrider.podAnnotations" . | nindent 8 }}
    spec:
      {{- include "postrider.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: postrider
          {{- include "postrider.container" . | nindent 10 }}
          args: [migrate]
          env:
            {{- with .migration.env | default $inherited.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            {{- include "postrider.env" (.ownerUrl | default .url) | nindent 12 }}
          volumeMounts:
            {{- include "postrider.volumeMounts" . | nindent 12 }}
            {{- with $inherited.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- include "postrider.volumes" . | nindent 8 }}
        {{- with $inherited.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
{{- end }}
