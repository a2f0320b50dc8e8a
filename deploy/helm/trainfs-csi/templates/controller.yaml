{{- $selector := include "trainfs.selector" (list . "controller") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "trainfs.metadata" (list . "controller") | nindent 2 }}
spec:
  replicas: {{ .Values.controller.replicas }}
  {{- if .Values.controller.hostNetwork }}
  # Two pods on one node would both win some of the sidecars' elections, so an upgrade adds no extra pod.
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  {{- end }}
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $selector | nindent 8 }}
    spec:
      serviceAccountName: {{ .Release.Name }}-controller
      {{- if .Values.controller.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      terminationGracePeriodSeconds: 60
      {{- include "trainfs.scheduling" (list . .Values.controller) | nindent 6 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- $selector | nindent 20 }}
      containers:
        - name: driver
          {{- include "trainfs.image" . | nindent 10 }}
          args:
            - controller
            - --driver-name={{ .Values.driverName }}
          resources: {{ .Values.controller.resources | toJson }}
          securityContext: {privileged: true, readOnlyRootFilesystem: true}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: state, mountPath: /run}
            - {name: config, mountPath: /etc/trainfs-csi, readOnly: true}
        - name: provisioner
          image: {{ .Values.sidecars.provisioner | quote }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --extra-create-metadata
            - --timeout=60s
          {{- include "trainfs.sidecar" . | nindent 10 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: {{ .Values.sidecars.resizer | quote }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            # Volumes grow while they are in use, so the resizer need not watch all pods.
            - --handle-volume-inuse-error=false
          {{- include "trainfs.sidecar" . | nindent 10 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- if include "trainfs.hasSnapshots" . }}
        - name: snapshotter
          image: {{ include "trainfs.snapshotterImage" . | quote }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --extra-create-metadata
            - --timeout=60s
          {{- include "trainfs.sidecar" . | nindent 10 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: state, emptyDir: {medium: Memory}}
        - name: config
          configMap:
            name: {{ .Release.Name }}-config
