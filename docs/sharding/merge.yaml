# Merges the shards of job.yaml. Apply it when that job has ended; its log is the report.
apiVersion: batch/v1
kind: Job
metadata:
  name: trial-merge
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000 }
      containers:
        - name: trial
          image: registry.example.com/trial:VERSION # Built from sim/packages/Dockerfile.
          args: [--shards, "8"]
          command:
            - /bin/sh
            - -c
            - exec trial merge "$RESULTS"/shard-* --out "$RESULTS/merged" "$@"
            - sh
          env:
            - { name: RESULTS, value: /results/trial }
          volumeMounts: [{ name: results, mountPath: /results }]
      volumes:
        - { name: results, persistentVolumeClaim: { claimName: trial-results } }
