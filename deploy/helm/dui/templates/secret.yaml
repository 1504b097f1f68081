{{- if include "dui.enabled" . }}
{{- if not (or .Values.secrets.existing (include "dui.prepared" .)) }}
{{- $name := include "dui.name" . }}
{{- $old := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $files := dict }}
{{- range $file, $content := $old.data }}
{{- $_ := set $files $file (b64dec $content) }}
{{- end }}

{{- if not $old }}
{{- $token := randAlphaNum 43 }}
{{- $files = dict "cluster.key" (randBytes 32) "tokens" (printf "admin:admin:%s\n" (sha256sum $token)) "admin.token" $token }}
{{- end }}

{{- if not (hasKey $files "managers.key") }}
{{- if and $old .Values.secrets.demandProof }}
{{- fail "secrets.demandProof would cut off the running nodes, which have no managers' key yet. Upgrade without it first" }}
{{- end }}
{{- $optional := ternary "proof optional\n" "" (not (empty $old)) }}
{{- /* Helm shows the public half of a key only in a certificate. There, its 32 bytes follow a fixed head. */}}
{{- $pem := genPrivateKey "ed25519" }}
{{- $certificate := (genSelfSignedCertWithKey "dui" nil nil 1 $pem).Cert | replace "\n" "" | splitList "-----" }}
{{- $head := b64dec "MCowBQYDK2VwAyEA" }}
{{- $public := index $certificate 2 | b64dec | splitList $head | last | trunc 32 | print $head | b64enc }}
{{- $_ := set $files "managers.key" (printf "private %s\n%s" (index (splitList "\n" $pem) 1) $optional) }}
{{- $_ := set $files "managers.pub" (printf "public %s\n%s" $public $optional) }}
{{- else if not (hasKey $files "managers.pub") }}
{{- fail (printf "the secret %s has managers.key, but no managers.pub. Add the file that \"dui keys public\" makes" $name) }}
{{- else if .Values.secrets.demandProof }}
{{- range $file := list "managers.key" "managers.pub" }}
{{- $_ := set $files $file (regexReplaceAll "(?m)^proof optional$\n?" (get $files $file) "") }}
{{- end }}
{{- end }}

{{- range $secret, $content := dict $name $files (include "dui.workersSecret" .) (omit $files "managers.key" "admin.token") }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  # Keep this secret, because the volumes of the managers also stay. They only work with these keys.
  {{- include "dui.metadata" (dict "root" $ "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
type: Opaque
data:
  {{- range $file, $text := $content }}
  {{ $file }}: {{ b64enc $text | quote }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
