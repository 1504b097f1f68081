{{/* The name of all objects in this release. */}}
{{- define "dui.name" -}}
{{- if contains "dui" .Release.Name -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-dui" .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{/* Labels that never change. Selectors need them, because a selector cannot be changed. */}}
{{- define "dui.selector" -}}
app.kubernetes.io/name: dui
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "dui.labels" -}}
{{ include "dui.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- end -}}

{{- define "dui.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- define "dui.secret" -}}
{{ .Values.secrets.existing | default (include "dui.name" .) }}
{{- end -}}

{{/* Not empty if the secrets are those of `dui init --prepare`. A release keeps its kind. */}}
{{- define "dui.prepared" -}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace (include "dui.secret" .) -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%v-manager" (include "dui.name" .)) -}}
{{- $runsSo := contains "/secrets/dui.secrets" (toYaml $running) -}}
{{- if or .Values.secrets.prepared $runsSo (hasKey ($secret.data | default (dict)) "dui.secrets") -}}
{{- if and $running (not $runsSo) -}}
{{- fail "this release has key files, and cannot take prepared secrets. Install a new release, and restore a backup into it" -}}
{{- else if not .Values.managers.persistence.enabled -}}
{{- fail "with prepared secrets, the managers need their volumes. Set managers.persistence.enabled=true" -}}
{{- else if and .Values.secrets.existing (not .Values.secrets.workers) -}}
{{- fail "workers must not get dui.secrets. Set secrets.workers to a secret with worker.join" -}}
{{- end -}}
true
{{- end -}}
{{- end -}}

{{/* Empty if the cluster has no managers' key. */}}
{{- define "dui.workersSecret" -}}
{{- $secrets := .Values.secrets -}}
{{- if not $secrets.existing -}}
{{- if $secrets.workers -}}
{{- fail "secrets.workers needs secrets.existing, because both secrets must have the same keys. Set both, or neither" -}}
{{- end -}}
{{ include "dui.name" . }}-workers
{{- else if $secrets.demandProof -}}
{{- fail "secrets.demandProof cannot change secrets.existing. Unset it, and delete the line \"proof optional\" in your secrets" -}}
{{- else if eq $secrets.existing ($secrets.workers | default "") -}}
{{- fail "secrets.workers must differ from secrets.existing. Give workers a secret without managers.key and admin.token" -}}
{{- else -}}
{{ $secrets.workers | default "" }}
{{- end -}}
{{- end -}}

{{/*
The pod of a node. There are three arguments: `root` is the context of the chart, `role` is
manager or worker, and `of` has the values of this role.
*/}}
{{- define "dui.pod" -}}
{{- $root := .root -}}
{{- $stop := $root.Values.stop -}}
{{- if ge (add $stop.drain $stop.leave) (int64 $stop.gracePeriod) -}}
{{- fail (printf "stop.gracePeriod is %v s, and stop.drain and stop.leave take %v s together: Kubernetes would kill the node before it has left. Raise stop.gracePeriod" $stop.gracePeriod (add $stop.drain $stop.leave)) -}}
{{- end -}}
{{- $settings := $root.Values.settings | default (dict) -}}
{{- range $name, $value := $settings -}}
{{- if eq $name "DUI_DRAIN" "DUI_LEAVE_TIMEOUT" -}}
{{- fail (printf "settings.%v is not allowed, because the chart must compare this time with stop.gracePeriod. Set stop.drain or stop.leave instead" $name) -}}
{{- end -}}
{{- end -}}
{{- $managers := $root.Values.managers -}}
{{- $voters := $settings.DUI_VOTERS_MAX | default 5 | int64 -}}
{{- if not (or $managers.persistence.enabled (ge $voters (int64 $managers.replicas))) -}}
{{- fail (printf "managers.replicas is %v, but at most %v managers vote: without a volume, the other managers would never become ready. Lower managers.replicas, set managers.persistence.enabled=true, or set settings.DUI_VOTERS_MAX=%v" $managers.replicas $voters $managers.replicas) -}}
{{- end -}}
{{- /*
The default volume gets a quota and a memory limit that fit it. Other releases get neither, because
they may already store more. That includes a release that runs without a quota.
*/ -}}
{{- $running := lookup "apps/v1" "StatefulSet" $root.Release.Namespace (printf "%v-manager" (include "dui.name" $root)) -}}
{{- $isUnlimited := and $running (not (contains "DUI_QUOTA_BYTES" (toYaml $running))) -}}
{{- $isDefault := and (eq .role "manager") $managers.persistence.enabled (eq $managers.persistence.size "1Gi") (not $settings.DUI_QUOTA_BYTES) (not $isUnlimited) -}}
{{- $workersSecret := include "dui.workersSecret" $root -}}
{{- $isPrepared := include "dui.prepared" $root -}}
{{- $name := include "dui.name" $root -}}
{{- $isLimited := and (eq .role "worker") $workersSecret -}}
{{- $resources := .of.resources | default (dict) -}}
{{- $requests := $resources.requests | default (dict) -}}
{{- $hasOwnMemory := or $resources.limits (not (eq (printf "%v" $requests.memory) "64Mi")) $settings.DUI_SHARED_MEMORY $settings.DUI_TOMBSTONE_MEMORY $settings.DUI_REQUEST_MEMORY -}}
metadata:
  labels:
    {{- include "dui.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ .role }}
spec:
  # dui does not use the API of Kubernetes, and needs no variables for its services.
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ $stop.gracePeriod }}
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    # This group can read the secrets. New volumes belong to it.
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile:
      type: RuntimeDefault
  {{- with $root.Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ . }}
    {{- end }}
  {{- end }}
  {{- with .of.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .of.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  # Prefer a different host for each pod.
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "dui.selector" $root | nindent 10 }}
          app.kubernetes.io/component: {{ .role }}
  {{- if eq .role "manager" }}
  # And a different zone. As a second constraint, it would void the first on hosts without a zone.
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: topology.kubernetes.io/zone
            labelSelector:
              matchLabels:
                {{- include "dui.selector" $root | nindent 16 }}
                app.kubernetes.io/component: manager
  {{- end }}
  containers:
    - name: dui
      image: {{ include "dui.image" $root }}
      imagePullPolicy: {{ $root.Values.image.pullPolicy }}
      {{- if not $isPrepared }}
      args: ["run", "--token-file", "/secrets/tokens"]
      {{- else if $isLimited }}
      args: ["join", "--join-token-file", "/secrets/worker.join"]
      {{- else }}
      args: ["init", "--secrets", "/secrets/dui.secrets"]
      {{- end }}
      env:
        - name: DUI_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        {{- if not (hasKey $settings "DUI_ZONE") }}
        # Empty, and so unset, unless Kubernetes copies this label from the host to the pod.
        - name: DUI_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        {{- end }}
        - name: DUI_BIND
          value: auto
        {{- if not (and $isPrepared (eq $root.Values.cluster "dui")) }}
        - name: DUI_CLUSTER
          value: {{ $root.Values.cluster | quote }}
        {{- end }}
        - name: DUI_ROLE
          value: {{ .role }}
        {{- if $isPrepared }}
        {{- $service := printf "%s.%s" $name $root.Release.Namespace }}
        {{- $own := dict "DUI_DISCOVERY" (printf "dns:%s-managers" $name) }}
        {{- if $isLimited }}
        {{- $_ := set $own "DUI_DATA_DIR" "/data" }}
        {{- else }}
        {{- $_ := set $own "DUI_TLS_NAME" (printf "%s,%s,%[2]s.svc,%[2]s.svc.cluster.local" $name $service) }}
        {{- $_ := set $own "DUI_BACKUP_DIR" "/backups" }}
        {{- end }}
        {{- range $variable, $value := $own }}
        {{- if not (hasKey $settings $variable) }}
        - name: {{ $variable }}
          value: {{ $value }}
        {{- end }}
        {{- end }}
        {{- else }}
        - name: DUI_DISCOVERY
          value: dns:{{ include "dui.name" $root }}-nodes
        - name: DUI_KEY_FILE
          value: /secrets/cluster.key
        {{- if $workersSecret }}
        - name: DUI_MANAGERS_KEY_FILE
          value: /secrets/managers.{{ if $isLimited }}pub{{ else }}key{{ end }}
        {{- end }}
        {{- if not $isLimited }}
        # This is for commands in the container, such as `dui members`. The node uses the flag --token-file.
        - name: DUI_TOKEN_FILE
          value: /secrets/admin.token
        {{- end }}
        {{- end }}
        - name: DUI_DRAIN
          value: {{ $stop.drain }}s
        - name: DUI_LEAVE_TIMEOUT
          value: {{ $stop.leave }}s
        {{- if eq .role "manager" }}
        # The number of managers that create the cluster. They create it when all of them run.
        - name: DUI_EXPECT
          value: {{ .of.replicas | quote }}
        {{- if .of.persistence.enabled }}
        - name: DUI_DATA_DIR
          value: /data
        {{- else }}
        - name: DUI_EPHEMERAL
          value: "true"
        {{- end }}
        {{- end }}
        {{- if $isDefault }}
        # The quota, the memory limit and the volume must agree: see docs/production.md.
        - name: DUI_QUOTA_BYTES
          value: 256MiB
        {{- end }}
        {{- range $name, $value := $root.Values.settings }}
        - name: {{ $name }}
          {{- /* Helm reads numbers as floats, and would print 5.36870912e+08. */}}
          value: {{ ternary (toJson $value) $value (kindIs "float64" $value) | quote }}
        {{- end }}
      ports:
        - {name: client, containerPort: 7777, protocol: TCP}
        - {name: peer, containerPort: 7781, protocol: TCP}
        - {name: peer-udp, containerPort: 7781, protocol: UDP}
        - {name: health, containerPort: 8888, protocol: TCP}
      startupProbe:
        httpGet: {path: /startupz, port: health}
        periodSeconds: 1
        failureThreshold: 60
      livenessProbe:
        httpGet: {path: /healthz, port: health}
        periodSeconds: 10
        timeoutSeconds: 3
      readinessProbe:
        httpGet: {path: /readyz, port: health}
        periodSeconds: 2
        timeoutSeconds: 3
      # The node drains, leaves, and waits for its signal. If this hook fails,
      # the signal makes the node leave.
      lifecycle:
        preStop:
          exec:
            command: ["/dui", "leave", "--wait"]
      resources:
        {{- toYaml .of.resources | nindent 8 }}
        {{- if and $isDefault (not $hasOwnMemory) }}
        limits:
          memory: 1536Mi
        {{- end }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      volumeMounts:
        # The node reads changed files again. So a new key needs no restart.
        - {name: secrets, mountPath: /secrets, readOnly: true}
        {{- if eq .role "manager" }}
        {{- if .of.persistence.enabled }}
        - {name: data, mountPath: /data}
        {{- end }}
        {{- if $isPrepared }}
        - {name: backups, mountPath: /backups}
        {{- end }}
        {{- else if $isPrepared }}
        - {name: data, mountPath: /data}
        {{- end }}
  volumes:
    - name: secrets
      secret:
        secretName: {{ if $isLimited }}{{ $workersSecret }}{{ else }}{{ include "dui.secret" $root }}{{ end }}
        defaultMode: 0440
    {{- if and $isPrepared $isLimited }}
        items: [{key: worker.join, path: worker.join}]
    # Each pod joins as a new host.
    - name: data
      emptyDir: {}
    {{- end }}
{{- end -}}
