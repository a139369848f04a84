apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "postrider.name" . }}
  labels: {{ include "postrider.labels" . }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{ include "postrider.labels" . }}
  template:
    metadata:
      labels: {{ include "postrider.labels" . }}
      annotations:
        checksum/config: {{ toYaml .Values.config | sha256sum | quote }}
        {{- range $name, $value := .Values.podAnnotations }}
        {{ quote $name }}: {{ include "postrider.string" $value }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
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
            httpGet: {path: /readyz, port: http}
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/postrider, readOnly: true}
            {{- if .Values.console.tokenSecret }}
            - {name: console-tokens, mountPath: /etc/postrider-tokens, readOnly: true}
            {{- end }}
            {{- range .Values.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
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
