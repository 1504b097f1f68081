# Programs of which only one may run at a time. They use the cluster of deploy/kubernetes.
# Their token has the role `write`. It is in the secret `programs`: see "Add a
# client" in docs/kubernetes.md.
#
#   docker build --tag dui-programs deploy/programs
#   kubectl apply --filename deploy/programs/kubernetes.yaml
#   kubectl exec dui-manager-0 -- /dui elections
#
# Put your own commands after the two dashes. docs/locks.md explains
# the commands of dui.

# A job that runs at fixed times. If another pod began it within the last hour,
# this pod skips it. The other pod can also belong to another CronJob, or a user
# can have started it.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly
spec:
  schedule: "0 3 * * *"
  jobTemplate:
    spec:
      # A failed run counts. A second pod would be skipped, succeed, and hide the failure.
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          securityContext: {fsGroup: 65532}
          containers:
            - name: nightly
              image: dui-programs
              imagePullPolicy: IfNotPresent
              command:
                - dui
                - lock
                - nightly
                - --cooldown
                - 1h
                - --
                - sh
                - -c
                - echo "a job with token $DUI_TOKEN_REVISION"
              env:
                - {name: DUI_ADDR, value: "http://dui:7777"}
                - {name: DUI_TOKEN_FILE, value: /secrets/token}
              volumeMounts:
                - {name: token, mountPath: /secrets, readOnly: true}
          volumes:
            - name: token
              secret:
                secretName: programs
                defaultMode: 0440
---
# Only one of these workers runs. The other pod waits until the first one stops.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 2
  selector:
    matchLabels: {app: worker}
  template:
    metadata:
      labels: {app: worker}
    spec:
      securityContext: {fsGroup: 65532}
      # With this setting, processes that have ended are removed.
      shareProcessNamespace: true
      containers:
        - name: worker
          image: dui-programs
          imagePullPolicy: IfNotPresent
          command: ["dui", "elect", "worker", "--", "sh", "-c", "while sleep 1; do echo working; done"]
          env:
            - {name: DUI_ADDR, value: "http://dui:7777"}
            - {name: DUI_TOKEN_FILE, value: /secrets/token}
          volumeMounts:
            - {name: token, mountPath: /secrets, readOnly: true}
      volumes:
        - name: token
          secret:
            secretName: programs
            defaultMode: 0440
---
# Only the leader serves this port. The program itself does not use dui. It runs
# in both pods, and only accepts connections from its own pod. Each pod has a
# second container. This container opens the port for other pods while it leads.
# So only the pod of the leader is ready, and the Service sends all requests to
# this pod.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      securityContext: {fsGroup: 65532}
      shareProcessNamespace: true
      containers:
        - name: web
          image: dui-programs
          imagePullPolicy: IfNotPresent
          command: ["httpd", "-f", "-p", "127.0.0.1:8081", "-h", "/etc"]
        - name: leader
          image: dui-programs
          imagePullPolicy: IfNotPresent
          command: ["dui", "elect", "web", "--", "nc", "-ll", "-p", "8080", "-e", "nc", "127.0.0.1", "8081"]
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            tcpSocket: {port: http}
            periodSeconds: 1
            failureThreshold: 1
          env:
            - {name: DUI_ADDR, value: "http://dui:7777"}
            - {name: DUI_TOKEN_FILE, value: /secrets/token}
          volumeMounts:
            - {name: token, mountPath: /secrets, readOnly: true}
      volumes:
        - name: token
          secret:
            secretName: programs
            defaultMode: 0440
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  selector: {app: web}
  ports:
    - {name: http, port: 80, targetPort: http}
