# Runs the shards of a sweep or a hunt as a Kubernetes Indexed Job. Set the image, the claim and the arguments.
# It needs Kubernetes 1.29 or later, for backoffLimitPerIndex.
apiVersion: batch/v1
kind: Job
metadata:
  name: trial
spec:
  completionMode: Indexed
  completions: 8 # The same as SHARDS below, and as --shards in merge.yaml.
  parallelism: 8
  # A shard that keeps failing does not stop the others.
  backoffLimitPerIndex: 2
  podFailurePolicy:
    rules:
      # Nothing selected, or a usage or scenario error: no shard can succeed.
      - action: FailJob
        onExitCodes: { containerName: trial, operator: In, values: [4, 64] }
      # An eviction does not count as a failure.
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget, status: "True" }]
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000 }
      containers:
        - name: trial
          image: registry.example.com/trial:VERSION # Built from sim/packages/Dockerfile.
          # For a hunt: [hunt, "shipped:swarm", --for, 30m]
          # For a service in the image: [hunt, /app/billing.toml, --exec, --for, 30m, --corpus, /results/old/merged]
          args: [run, "shipped:swarm", --seeds, 0..1000]
          command:
            - /bin/sh
            - -c
            - |
              shard=$((JOB_COMPLETION_INDEX + 1))
              out=$RESULTS/shard-$shard
              # If this pod does not finish, the summary of an earlier one must not count in its place.
              rm -f -- "$out/summary.json"
              # An eviction signals only this shell, which as process 1 would ignore it until it is killed.
              trap 'kill -TERM $!; wait; exit 143' TERM
              # The arguments come last, because they may end in `-- COMMAND`.
              verb=$1
              shift
              trial "$verb" --shard "$shard/$SHARDS" --jobs "$CPUS" --out "$out" "$@" &
              wait $!
              code=$?
              # These are verdicts. A retry would only repeat them, and `trial merge` reports them.
              case $code in 1 | 2 | 3) exit 0 ;; *) exit $code ;; esac
            - sh
          env:
            - { name: SHARDS, value: "8" }
            - { name: RESULTS, value: /results/trial }
            - { name: CPUS, valueFrom: { resourceFieldRef: { resource: requests.cpu } } }
          resources:
            requests: { cpu: "4", memory: 4Gi }
            limits: { memory: 4Gi }
          volumeMounts: [{ name: results, mountPath: /results }]
      volumes:
        # Its access mode must be ReadWriteMany.
        - { name: results, persistentVolumeClaim: { claimName: trial-results } }
