{{/*
What the values mean for one role, as JSON. The arguments: `root` is the context of the chart, and
`role` is manager or worker. All defaults are here, because `helm upgrade --reuse-values` ignores a
new values.yaml.
*/}}
{{- define "dui.role" -}}
{{- $root := .root -}}
{{- $all := $root.Values -}}
{{- $isManager := eq .role "manager" -}}
{{- $own := ternary $all.managers $all.workers $isManager -}}
{{- $it := dict -}}

{{- range $key := list "priorityClassName" "serviceAccountName" "affinity" -}}
{{- $_ := set $it $key (get $own $key | default (get $all $key)) -}}
{{- end -}}
{{- range $key := list "initContainers" "extraContainers" "extraVolumes" "extraVolumeMounts" "extraEnv" -}}
{{- $_ := set $it $key (concat (get $all $key | default (list)) (get $own $key | default (list))) -}}
{{- end -}}

{{- /* The group can read the secrets, and new volumes belong to it. OpenShift chooses the ids itself. */ -}}
{{- $pod := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- if not ($root.Capabilities.APIVersions.Has "security.openshift.io/v1") -}}
{{- $pod = merge $pod (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) -}}
{{- end -}}
{{- /* An image of 0.4.0 refuses files that the kubelet has opened to the group. Another user needs that. */ -}}
{{- if and $pod.fsGroup (not (or $all.podSecurityContext $own.podSecurityContext $all.containerSecurityContext $own.containerSecurityContext)) -}}
{{- $_ := set $pod "fsGroupChangePolicy" "OnRootMismatch" -}}
{{- end -}}
{{- $container := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{- $common := $all.settings | default (dict) -}}
{{- if not $isManager -}}
{{- $common = omit $common "DUI_EXPECT" "DUI_EPHEMERAL" "DUI_BACKUP_DIR" "DUI_BACKUP_INTERVAL" "DUI_BACKUP_KEEP" "DUI_BACKUP_COMMAND" -}}
{{- end -}}
{{- range $key, $map := dict "podSecurityContext" $pod "containerSecurityContext" $container "podLabels" (dict) "podAnnotations" (dict) "settings" (dict) -}}
{{- range $layer := list (ternary $common (get $all $key) (eq $key "settings")) (get $own $key) -}}
{{- range $name, $value := $layer | default (dict) -}}
{{- /* Helm drops a null in the values of a parent chart. */ -}}
{{- if or (kindIs "invalid" $value) (and (hasSuffix "Context" $key) (eq (toString $value) "")) }}{{ $_ := unset $map $name }}{{ else }}{{ $_ := set $map $name $value }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $_ := set $it $key $map -}}
{{- end -}}

{{- $settings := $it.settings -}}
{{- $names := keys $settings -}}
{{- range $it.extraEnv -}}
{{- if regexMatch "^DUI_.*_(PORT|DIR)$" .name }}{{ fail (printf "set %s under settings, not in extraEnv, so that the chart can follow it" .name) }}{{ end -}}
{{- $names = append $names .name -}}
{{- end -}}
{{- range $name := $names -}}
{{- if eq $name "DUI_DRAIN" "DUI_LEAVE_TIMEOUT" -}}
{{- fail (printf "settings.%v is not allowed, because the chart must compare this time with stop.gracePeriod. Set stop.drain or stop.leave instead" $name) -}}
{{- else if eq $name "DUI_ROLE" -}}
{{- fail "settings.DUI_ROLE is not allowed. Set managers.replicas and workers.replicas instead" -}}
{{- end -}}
{{- end -}}

{{- $name := include "dui.name" $root -}}
{{- $workersSecret := include "dui.workersSecret" $root -}}
{{- $isLimited := and (not $isManager) $workersSecret -}}
{{- $isPrepared := include "dui.prepared" $root -}}
{{- $env := dict "DUI_BIND" "auto" "DUI_ROLE" .role "DUI_DRAIN" (printf "%vs" $all.stop.drain) "DUI_LEAVE_TIMEOUT" (printf "%vs" $all.stop.leave) -}}
{{- if not (and $isPrepared (eq $all.cluster "dui")) }}{{ $_ := set $env "DUI_CLUSTER" $all.cluster }}{{ end -}}
{{- if $isPrepared -}}
{{- /* The managers put both names into their own certificates. */ -}}
{{- $_ := set $env "DUI_DISCOVERY" (printf "dns:%s-managers,dns:%[1]s-managers.%s.svc" $name $root.Release.Namespace) -}}
{{- $_ := set $env "DUI_DATA_DIR" "/data" -}}
{{- if $isManager -}}
{{- $_ := set $env "DUI_TLS_NAME" (printf "%s,%[1]s.%[2]s,%[1]s.%[2]s.svc,%[1]s.%[2]s.svc.cluster.local" $name $root.Release.Namespace) -}}
{{- $_ := set $env "DUI_BACKUP_DIR" "/backups" -}}
{{- end -}}
{{- else -}}
{{- $_ := set $env "DUI_DISCOVERY" (printf "dns:%s-nodes" $name) -}}
{{- $_ := set $env "DUI_KEY_FILE" "/secrets/cluster.key" -}}
{{- if $workersSecret }}{{ $_ := set $env "DUI_MANAGERS_KEY_FILE" (ternary "/secrets/managers.key" "/secrets/managers.pub" $isManager) }}{{ end -}}
{{- /* This is for commands in the container, such as `dui members`. The node uses the flag --token-file. */ -}}
{{- if not $isLimited }}{{ $_ := set $env "DUI_TOKEN_FILE" "/secrets/admin.token" }}{{ end -}}
{{- end -}}
{{- if $isManager -}}
{{- $_ := set $env "DUI_EXPECT" $own.replicas -}}
{{- if $own.persistence.enabled }}{{ $_ := set $env "DUI_DATA_DIR" "/data" }}{{ else }}{{ $_ := set $env "DUI_EPHEMERAL" "true" }}{{ end -}}
{{- if ($all.dns | default (dict)).enabled }}{{ $env = merge $env (dict "DUI_DNS_PORT" 8600 "DUI_DNS_BIND" "0.0.0.0") }}{{ end -}}
{{- /*
The default volume gets a quota and a memory limit that fit it: see docs/production.md. Other releases
get neither, because they may already store more. That includes a release that runs without a quota.
*/ -}}
{{- $running := lookup "apps/v1" "StatefulSet" $root.Release.Namespace (printf "%v-manager" $name) -}}
{{- $isUnlimited := and $running (not (contains "DUI_QUOTA_BYTES" (toYaml $running))) -}}
{{- if and $own.persistence.enabled (eq $own.persistence.size "1Gi") (not (has "DUI_QUOTA_BYTES" $names)) (not $isUnlimited) -}}
{{- $_ := set $env "DUI_QUOTA_BYTES" "256MiB" -}}
{{- $_ := set $it "hasDefaultQuota" true -}}
{{- end -}}
{{- end -}}
{{- range $variable, $value := $settings }}{{ $_ := set $env $variable $value }}{{ end -}}
{{- range $variable, $value := $env -}}
{{- /* Helm reads numbers as floats, and would print 5.36870912e+08. */ -}}
{{- $_ := set $env $variable (ternary (toJson $value) (toString $value) (kindIs "float64" $value)) -}}
{{- end -}}
{{- $_ := set $it "env" $env -}}

{{- $ports := dict -}}
{{- range $port, $usual := dict "client" "7777" "peer" "7781" "health" "8888" "etcd" "" "consul" "" "dns" "" -}}
{{- $variable := printf "DUI_%s_PORT" (upper $port) -}}
{{- with get $env $variable | default $usual -}}
{{- if not (atoi .) }}{{ fail (printf "settings.%s must be a fixed port, because the Services and probes use it" $variable) }}{{ end -}}
{{- $_ := set $ports $port . -}}
{{- end -}}
{{- end -}}
{{- $_ := set $it "ports" $ports -}}

{{- /* A volume moves to its directory, unless that lies in a volume already. */ -}}
{{- $taken := list "/data" "/backups" -}}
{{- range $it.extraVolumeMounts }}{{ $taken = append $taken (clean .mountPath) }}{{ end -}}
{{- range $volume, $variable := dict "data" "DUI_DATA_DIR" "backups" "DUI_BACKUP_DIR" -}}
{{- $path := get $env $variable | default $volume | printf "/%s" | clean -}}
{{- range $taken -}}
{{- if hasPrefix (printf "%s/" .) (printf "%s/" $path) }}{{ $path = printf "/%s" $volume }}{{ end -}}
{{- end -}}
{{- /* A further volume at the same path takes its place. */ -}}
{{- $_ := set $it (printf "%sPath" $volume) (ternary "" $path (has $path (slice $taken 2))) -}}
{{- end -}}
{{- toJson $it -}}
{{- end -}}
