# Rendered from deploy/helm/dui by xtask/chart.py: change the chart.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dui-manager
  labels:
    app.kubernetes.io/instance: dui
    app.kubernetes.io/name: dui
    app.kubernetes.io/version: 0.5.0
spec:
  serviceName: dui-nodes
  replicas: 3
  # All managers must start at the same time, because the first one only becomes
  # ready with the others.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: dui
      app.kubernetes.io/instance: dui
      app.kubernetes.io/component: manager
  template:
    metadata:
      labels:
        app.kubernetes.io/component: manager
        app.kubernetes.io/instance: dui
        app.kubernetes.io/name: dui
        app.kubernetes.io/version: 0.5.0
    spec:
      # dui does not use the API of Kubernetes.
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      # Prefer a different host for each pod.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: dui
              app.kubernetes.io/instance: dui
              app.kubernetes.io/component: manager
      # And a different zone. As a second constraint, it would void the first on hosts without a zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: dui
                    app.kubernetes.io/instance: dui
                    app.kubernetes.io/component: manager
      containers:
        - name: dui
          image: dui:0.5.0
          imagePullPolicy: IfNotPresent
          args: ["run", "--token-file", "/secrets/tokens"]
          env:
            - name: DUI_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: DUI_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: DUI_BIND
              value: "auto"
            - name: DUI_CLUSTER
              value: "dui"
            - name: DUI_DATA_DIR
              value: "/data"
            - name: DUI_DISCOVERY
              value: "dns:dui-nodes"
            - name: DUI_DRAIN
              value: "5s"
            - name: DUI_EXPECT
              value: "3"
            - name: DUI_KEY_FILE
              value: "/secrets/cluster.key"
            - name: DUI_LEAVE_TIMEOUT
              value: "40s"
            - name: DUI_MANAGERS_KEY_FILE
              value: "/secrets/managers.key"
            - name: DUI_QUOTA_BYTES
              value: "256MiB"
            - name: DUI_ROLE
              value: "manager"
            - name: DUI_TOKEN_FILE
              value: "/secrets/admin.token"
          ports:
            - {name: client, containerPort: 7777, protocol: TCP}
            - {name: health, containerPort: 8888, protocol: TCP}
            - {name: peer, containerPort: 7781, protocol: TCP}
            - {name: peer-udp, containerPort: 7781, protocol: UDP}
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
            requests:
              cpu: 50m
              memory: 64Mi
            # The quota, the memory limit and the volume must agree: see docs/production.md.
            limits:
              memory: 1536Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            # The node reads changed files again. So a new key needs no restart.
            - {name: secrets, mountPath: /secrets, readOnly: true}
            - {name: data, mountPath: "/data"}
      volumes:
        - name: secrets
          secret:
            secretName: dui
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 1Gi
