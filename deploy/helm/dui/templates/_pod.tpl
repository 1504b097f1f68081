{{/* The pod of a node. The arguments are those of "dui.role". */}}
{{- define "dui.pod" -}}
{{- $root := .root -}}
{{- $isManager := eq .role "manager" -}}
{{- $managers := $root.Values.managers -}}
{{- $of := ternary $managers $root.Values.workers $isManager -}}
{{- $it := include "dui.role" . | fromJson -}}
{{- $settings := $it.settings -}}
{{- $stop := $root.Values.stop -}}
{{- if ge (add $stop.drain $stop.leave) (int64 $stop.gracePeriod) -}}
{{- fail (printf "stop.gracePeriod is %v s, and stop.drain and stop.leave take %v s together: Kubernetes would kill the node before it has left. Raise stop.gracePeriod" $stop.gracePeriod (add $stop.drain $stop.leave)) -}}
{{- end -}}
{{- $voters := $settings.DUI_VOTERS_MAX | default 5 | int64 -}}
{{- if and $isManager (not (or $managers.persistence.enabled (ge $voters (int64 $managers.replicas)))) -}}
{{- fail (printf "managers.replicas is %v, but at most %v managers vote: without a volume, the other managers would never become ready. Lower managers.replicas, set managers.persistence.enabled=true, or set settings.DUI_VOTERS_MAX=%v" $managers.replicas $voters $managers.replicas) -}}
{{- end -}}
{{- $workersSecret := include "dui.workersSecret" $root -}}
{{- $isPrepared := include "dui.prepared" $root -}}
{{- $isLimited := and (not $isManager) $workersSecret -}}
{{- $hasScratch := and (not $isManager) $it.env.DUI_DATA_DIR -}}
{{- $resources := $of.resources | default (dict) -}}
{{- $requests := $resources.requests | default (dict) -}}
{{- $hasOwnMemory := or $resources.limits (not (eq (printf "%v" $requests.memory) "64Mi")) $settings.DUI_SHARED_MEMORY $settings.DUI_TOMBSTONE_MEMORY $settings.DUI_REQUEST_MEMORY -}}
metadata:
  {{- include "dui.metadata" (dict "root" $root "component" .role "labels" $it.podLabels "annotations" $it.podAnnotations) | nindent 2 }}
spec:
  {{- with $it.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- else }}
  # dui does not use the API of Kubernetes.
  automountServiceAccountToken: false
  {{- end }}
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ $stop.gracePeriod }}
  securityContext:
    {{- toYaml $it.podSecurityContext | nindent 4 }}
  {{- with $it.priorityClassName }}
  priorityClassName: {{ quote . }}
  {{- end }}
  {{- include "dui.placement" (dict "root" $root "of" $of) }}
  # Prefer a different host for each pod.
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "dui.selector" $root | nindent 10 }}
          app.kubernetes.io/component: {{ .role }}
  {{- if $it.affinity }}
  affinity:
    {{- toYaml $it.affinity | nindent 4 }}
  {{- else if $isManager }}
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
  {{- with $it.initContainers }}
  initContainers:
    {{- toYaml . | nindent 4 }}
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
        {{- /* Each name stands once, or Kubernetes cannot patch the list. Settings can refer to the earlier ones. */}}
        {{- $extra := dict }}
        {{- range $it.extraEnv }}{{ $_ := set $extra .name . }}{{ end }}
        {{- /* The zone is empty, and so unset, unless Kubernetes copies this label from the host to the pod. */}}
        {{- range $name, $field := dict "DUI_NAME" "metadata.name" "POD_IP" "status.podIP" "DUI_ZONE" "metadata.labels['topology.kubernetes.io/zone']" }}
        {{- if not (or (hasKey $it.env $name) (hasKey $extra $name)) }}
        - name: {{ $name }}
          valueFrom:
            fieldRef:
              fieldPath: {{ $field }}
        {{- end }}
        {{- end }}
        {{- range $it.extraEnv }}
        {{- if eq (toJson .) (toJson (get $extra .name)) }}
        {{- list . | toYaml | nindent 8 }}
        {{- $_ := set $extra .name "" }}
        {{- end }}
        {{- end }}
        {{- range $name, $value := $it.env }}
        {{- if not (hasKey $extra $name) }}
        - name: {{ $name }}
          value: {{ quote $value }}
        {{- end }}
        {{- end }}
      ports:
        {{- range $name, $port := $it.ports }}
        - {name: {{ $name }}, containerPort: {{ $port }}, protocol: TCP}
        {{- if eq $name "peer" "dns" }}
        - {name: {{ $name }}-udp, containerPort: {{ $port }}, protocol: UDP}
        {{- end }}
        {{- end }}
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
        {{- toYaml $of.resources | nindent 8 }}
        {{- if and $it.hasDefaultQuota (not $hasOwnMemory) }}
        # The quota, the memory limit and the volume must agree: see docs/production.md.
        limits:
          memory: 1536Mi
        {{- end }}
      securityContext:
        {{- toYaml $it.containerSecurityContext | nindent 8 }}
      volumeMounts:
        # The node reads changed files again. So a new key needs no restart.
        - {name: secrets, mountPath: /secrets, readOnly: true}
        {{- if and $it.dataPath (or $hasScratch (and $isManager $managers.persistence.enabled)) }}
        - {name: data, mountPath: {{ quote $it.dataPath }}}
        {{- end }}
        {{- if and $it.backupsPath $isManager $isPrepared }}
        - {name: backups, mountPath: {{ quote $it.backupsPath }}}
        {{- end }}
        {{- with $it.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- with $it.extraContainers }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumes:
    - name: secrets
      secret:
        secretName: {{ if $isLimited }}{{ $workersSecret }}{{ else }}{{ include "dui.secret" $root }}{{ end }}
        defaultMode: 0440
        {{- if and $isPrepared $isLimited }}
        items: [{key: worker.join, path: worker.join}]
        {{- end }}
    {{- if $hasScratch }}
    # Each pod joins as a new host.
    - name: data
      emptyDir: {}
    {{- end }}
    {{- with $it.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}

{{/* What a pod needs to run at all: its registry and its hosts. `of` has the values of a role. */}}
{{- define "dui.placement" -}}
{{- with .root.Values.image.pullSecrets }}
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
{{- end -}}
