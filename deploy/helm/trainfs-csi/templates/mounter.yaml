# This pod starts the trainfs clients of a node. Without mounter.detachClients or cgroup v2, its mounts end with it. So it
# has no probes, and an upgrade replaces it only after an administrator has deleted it.
{{- $selector := include "trainfs.selector" (list . "mounter") }}
{{- $state := include "trainfs.stateDirectory" . }}
{{- /* With --reuse-values, an earlier release has no such value. */}}
{{- $detach := dig "detachClients" true .Values.mounter }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "trainfs.metadata" (list . "mounter") | nindent 2 }}
spec:
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $selector | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      # For ports below 1024, the node's name and links, and short-circuit reads.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # A client looks up the groups and the signals of the processes that call it.
      hostPID: true
      # A client takes up to 45 seconds to write back and exit.
      terminationGracePeriodSeconds: 60
      {{- include "trainfs.scheduling" (list . .Values.node) | nindent 6 }}
      containers:
        - name: mounter
          {{- include "trainfs.image" . | nindent 10 }}
          args:
            - mounter
            - --state-dir={{ $state }}
            {{- if .Values.mounter.cacheDirectory }}
            - --cache-dir=/cache
            {{- end }}
          {{- if $detach }}
          # An older image ignores these, but would exit on an unknown argument.
          env:
            - {name: TRAINFS_CSI_CLIENT_CGROUP, value: "/node-cgroups/trainfs-clients.{{ .Values.driverName }}"}
            - {name: TRAINFS_CSI_CLIENT_CPU_WEIGHT, value: {{ dig "clientCpuWeight" 1000 .Values.mounter | int | quote }}}
          {{- end }}
          resources: {{ .Values.mounter.resources | toJson }}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: state, mountPath: {{ $state | quote }}, mountPropagation: Bidirectional}
            {{- if $detach }}
            - {name: cgroups, mountPath: /node-cgroups}
            {{- end }}
            {{- if .Values.mounter.cacheDirectory }}
            - {name: cache, mountPath: /cache}
            {{- end }}
      volumes:
        - name: state
          hostPath: {path: {{ $state | quote }}, type: DirectoryOrCreate}
        {{- if $detach }}
        - name: cgroups
          hostPath: {path: /sys/fs/cgroup, type: Directory}
        {{- end }}
        {{- with .Values.mounter.cacheDirectory }}
        - name: cache
          hostPath: {path: {{ . | quote }}, type: DirectoryOrCreate}
        {{- end }}
