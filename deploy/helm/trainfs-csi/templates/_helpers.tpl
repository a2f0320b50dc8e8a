{{- define "trainfs.image" -}}
{{- $repository := required "set image.repository to where you pushed the image; see docs/operators/kubernetes.md" .Values.image.repository -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{- /* With --set, a tag of digits is an integer. In a file it is a float, which may have been 1.0. */ -}}
{{- if kindIs "float64" $tag }}{{ fail "put image.tag in quotes" }}{{ end -}}
image: {{ printf "%s:%v" $repository $tag | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* Takes a list: the root context and the component. */}}
{{- define "trainfs.selector" -}}
app.kubernetes.io/name: trainfs-csi
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes a list: the root context and the component. */}}
{{- define "trainfs.metadata" -}}
name: {{ (first .).Release.Name }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "trainfs.selector" . | nindent 2 }}
{{- end }}

{{/* Takes a list: the root context, and the values of the controller or the node. */}}
{{- define "trainfs.scheduling" -}}
priorityClassName: {{ (last .).priorityClassName | quote }}
nodeSelector: {{ merge (dict "kubernetes.io/os" "linux") (last .).nodeSelector | toJson }}
tolerations: {{ (last .).tolerations | toJson }}
imagePullSecrets: {{ (first .).Values.imagePullSecrets | toJson }}
{{- end }}

{{/* On tmpfs, so that keys never reach a disk. */}}
{{- define "trainfs.stateDirectory" -}}
/run/trainfs-csi/{{ .Values.driverName }}
{{- end }}

{{- define "trainfs.sidecar" -}}
resources: {{ .Values.sidecars.resources | toJson }}
securityContext:
  # With SELinux, only a privileged container can use the socket of another one.
  privileged: true
  readOnlyRootFilesystem: true
{{- end }}
