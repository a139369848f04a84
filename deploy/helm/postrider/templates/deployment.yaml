{{- $ownTmp := true }}
{{- range .Values.volumeMounts }}{{ if eq (clean .mountPath) "/tmp" }}{{ $ownTmp = false }}{{ end }}{{ end -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "postrider.name" . }}
  labels: {{ include "postrider.labels" (list .) }}
spec:
  replicas: {{ .Values.replicas }}
  # A working pod goes only once its replacement has passed its startup checks, and has kept running.
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  minReadySeconds: 10
  selector:
    matchLabels: {{ include "postrider.selector" . }}
  template:
    metadata:
      labels: {{ include "postrider.labels" (list . .Values.podLabels) }}
      annotations:
        checksum/config: {{ toYaml .Values.config | sha256sum | quote }}
        {{- range $name, $value := .Values.podAnnotations }}
        {{ quote $name }}: {{ include "postrider.string" $value }}
        {{- end }}
    spec:
      {{- with include "postrider.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: {{ (.Values.serviceAccount).automount | default false }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ kindIs "invalid" .Values.terminationGracePeriodSeconds | ternary 45 (int .Values.terminationGracePeriodSeconds) }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- range list "affinity" "topologySpreadConstraints" "priorityClassName" "initContainers" }}
      {{- if get $.Values . }}
      {{ . }}: {{ toJson (get $.Values .) }}
      {{- end }}
      {{- end }}
      {{- /* helm upgrade --reuse-values omits the defaults that the installed chart lacked, so both contexts repeat theirs. */}}
      securityContext: {{ with .Values.podSecurityContext }}{{ toJson . }}{{ else }}{runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}{{ end }}
      containers:
        - name: relay
          image: {{ required "image is required: build deploy/Dockerfile, push it and pass --set image=NAME:TAG" .Values.image | quote }}
          args: [run]
          env:
            - {name: POSTRIDER_CONFIG, value: /etc/postrider/postrider.yaml}
            - {name: POSTRIDER_HTTP_LISTEN, value: "0.0.0.0:8080"}
            {{- range .Values.env }}
            {{- if kindIs "invalid" .value }}
            - {{ toJson . }}
            {{- else }}
            - {name: {{ quote .name }}, value: {{ include "postrider.string" .value }}}
            {{- end }}
            {{- end }}
          {{- with .Values.existingSecret }}
          envFrom:
            - secretRef:
                name: {{ quote . }}
          {{- end }}
          ports:
            - {name: http, containerPort: 8080}
          livenessProbe:
            httpGet: {path: /livez, port: http}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: "/readyz?started", port: http}
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          securityContext: {{ with .Values.securityContext }}{{ toJson . }}{{ else }}{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}{{ end }}
          volumeMounts:
            - {name: config, mountPath: /etc/postrider, readOnly: true}
            {{- if $ownTmp }}
            - {name: postrider-tmp, mountPath: /tmp}
            {{- end }}
            {{- if .Values.console.tokenSecret }}
            - {name: console-tokens, mountPath: /etc/postrider-tokens, readOnly: true}
            {{- end }}
            {{- range .Values.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.extraContainers }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        {{- if $ownTmp }}
        - {name: postrider-tmp, emptyDir: {}}
        {{- end }}
        - name: config
          configMap:
            name: {{ include "postrider.name" . }}
        {{- with .Values.console.tokenSecret }}
        - name: console-tokens
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- range .Values.volumes }}
        - {{ toJson . }}
        {{- end }}
