# Haldir with the configuration in /etc/haldir/haldir.toml, as a static pod of Kubernetes in
# /etc/kubernetes/manifests, or for `podman kube play pod.yaml`. See docs/install.md.
apiVersion: v1
kind: Pod
metadata:
  name: haldir
spec:
  hostNetwork: true
  # Podman before 4.8 needs the host name of this machine:
  # hostname: web1
  # Without a priority, haldir is the first victim of the OOM killer. A kubelet reads both the name and the number.
  priorityClassName: system-node-critical
  priority: 2000001000
  restartPolicy: Always
  terminationGracePeriodSeconds: 300
  containers:
    - name: haldir
      image: localhost/haldir:0.11.0
      resources:
        requests: {cpu: 25m, memory: 64Mi} # no limits, which would delay adverts
      securityContext:
        seLinuxOptions: {type: spc_t} # SELinux would deny access to the directories of the host
        capabilities:
          drop: [ALL]
          add: [NET_ADMIN, NET_RAW, SYS_NICE]
      volumeMounts:
        - {name: configuration, mountPath: /etc/haldir, readOnly: true}
        - {name: run, mountPath: /run/haldir}
        - {name: state, mountPath: /var/lib/haldir}
        - {name: tun, mountPath: /dev/net/tun} # for the test of the firewall
  volumes:
    - {name: configuration, hostPath: {path: /etc/haldir, type: Directory}}
    - {name: run, hostPath: {path: /run/haldir, type: DirectoryOrCreate}}
    - {name: state, hostPath: {path: /var/lib/haldir, type: DirectoryOrCreate}}
    - {name: tun, hostPath: {path: /dev/net/tun, type: CharDevice}}
