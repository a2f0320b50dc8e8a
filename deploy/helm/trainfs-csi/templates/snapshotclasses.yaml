{{- if include "trainfs.hasSnapshots" . }}
{{- range $name, $class := .Values.snapshotClasses }}
{{- $parameters := deepCopy ($class.parameters | default dict) }}
{{- if $class.adminSecret }}
{{- range list "snapshotter" "snapshotter-list" }}
{{- $_ := set $parameters (printf "csi.storage.k8s.io/%s-secret-name" .) $class.adminSecret }}
{{- $_ := set $parameters (printf "csi.storage.k8s.io/%s-secret-namespace" .) $.Release.Namespace }}
{{- end }}
{{- end }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ $name | quote }}
  annotations:
    snapshot.storage.kubernetes.io/is-default-class: {{ $class.default | default false | quote }}
driver: {{ $.Values.driverName | quote }}
deletionPolicy: {{ $class.deletionPolicy | default "Delete" }}
parameters:
  {{- toYaml $parameters | nindent 2 }}
{{- end }}
{{- end }}
