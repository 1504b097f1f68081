# Programs beside the cluster of the Helm chart: web servers, a leader and a job.
# docs/example.md has the commands.
#
# Put your own commands after the two dashes.
apiVersion: v1
kind: List
items:
  # Any number of replicas. Each answers with a key of the cluster and the name of its pod.
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: web}
    spec:
      replicas: 1
      selector:
        matchLabels: {app: web}
      template:
        metadata:
          labels: {app: web}
        spec: &pod
          securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
          # With this setting, processes that have ended are removed.
          shareProcessNamespace: true
          volumes:
            - {name: app, secret: {secretName: app, defaultMode: 0440}}
            - {name: tmp, emptyDir: {}}
          containers:
            - &program
              name: program
              image: dui-programs
              imagePullPolicy: IfNotPresent
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
              env:
                # This name leads to any node.
                - {name: DUI_ADDR, value: "https://dui:7777"}
                - {name: DUI_CA_FILE, value: /secrets/ca.pem}
                - {name: DUI_TOKEN_FILE, value: /secrets/app.token}
              volumeMounts:
                - {name: app, mountPath: /secrets, readOnly: true}
                - {name: tmp, mountPath: /tmp}
              command:
                - sh
                - -ec
                - |
                  greeting=$(dui get app/greeting --consistent)
                  echo "$greeting from $(hostname)" >/tmp/index.html
                  exec dui service run web --port 8080 --http / -- httpd -f -p 8080 -h /tmp

  # Only one of these pods works. If it stops, the next one begins.
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: indexer}
    spec:
      replicas: 2
      selector:
        matchLabels: {app: indexer}
      template:
        metadata:
          labels: {app: indexer}
        spec:
          <<: *pod
          containers:
            - <<: *program
              command: [dui, elect, app/indexer, --, sh, -c, "while sleep 1; do echo working; done"]

  # If another pod began this job within the last hour, this pod skips it.
  - apiVersion: batch/v1
    kind: CronJob
    metadata: {name: nightly}
    spec:
      schedule: "0 3 * * *"
      jobTemplate:
        spec:
          # A failed run counts. A second pod would be skipped, succeed, and hide the failure.
          backoffLimit: 0
          template:
            spec:
              <<: *pod
              restartPolicy: Never
              containers:
                - <<: *program
                  command:
                    [dui, lock, app/nightly, --cooldown, 1h, --, sh, -c, 'echo "a job with token $DUI_TOKEN_REVISION"']
