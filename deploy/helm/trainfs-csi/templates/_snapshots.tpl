{{/*
With --reuse-values, Helm takes the defaults from the chart that is installed, which may not have the values for
snapshots. So these templates repeat the defaults of values.yaml.
*/}}

{{/* Empty for no. */}}
{{- define "trainfs.hasSnapshots" -}}
{{- $wanted := dig "snapshots" "auto" .Values.controller | toString }}
{{- if or (eq $wanted "true") (and (eq $wanted "auto") (.Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1")) }}yes{{ end }}
{{- end }}

{{- define "trainfs.snapshotterImage" -}}
{{ .Values.sidecars.snapshotter | default "registry.k8s.io/sig-storage/csi-snapshotter:v8.3.0" }}
{{- end }}
