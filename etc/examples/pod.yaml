# Runs haldir as a Kubernetes static pod or under Podman. Put your config in
# /etc/haldir/haldir.toml, then copy this file to /etc/kubernetes/manifests or run
# `podman kube play pod.yaml`. See docs/install.md.
apiVersion: v1
kind: Pod
metadata:
  name: haldir
spec:
  hostNetwork: true
  # For Podman before 4.8, uncomment this line and fill in this machine's host name:
  # hostname: web1
  # Without a priority, the OOM killer picks haldir first. The kubelet reads both of these settings.
  priorityClassName: system-node-critical
  priority: 2000001000
  restartPolicy: Always
  terminationGracePeriodSeconds: 300
  containers:
    - name: haldir
      image: localhost/haldir:0.14.0
      resources:
        requests: {cpu: 25m, memory: 64Mi} # don't set limits, because they would delay adverts
      securityContext:
        seLinuxOptions: {type: spc_t} # or SELinux would block access to the host's directories
        capabilities:
          drop: [ALL]
          add: [NET_ADMIN, NET_RAW, SYS_NICE]
      volumeMounts:
        - {name: configuration, mountPath: /etc/haldir, readOnly: true}
        - {name: run, mountPath: /run/haldir}
        - {name: state, mountPath: /var/lib/haldir}
        - {name: tun, mountPath: /dev/net/tun} # lets haldir test the firewall
  volumes:
    - {name: configuration, hostPath: {path: /etc/haldir, type: Directory}}
    - {name: run, hostPath: {path: /run/haldir, type: DirectoryOrCreate}}
    - {name: state, hostPath: {path: /var/lib/haldir, type: DirectoryOrCreate}}
    - {name: tun, hostPath: {path: /dev/net/tun, type: CharDevice}}
