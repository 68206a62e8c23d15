# Runs a proxy and haldir on one node of a pair. Use this file on both nodes, replace nginx with
# your own proxy, and put your config in /etc/haldir/haldir.toml (start from container-pair.toml).
# See docs/install.md for the steps, and docs/reference/host.md#containers for features that need more privileges.
services:
  proxy: # replace with your own proxy
    image: docker.io/library/nginx:stable
    container_name: proxy
    ports: ["80:80"]
    restart: always

  haldir:
    image: localhost/haldir:0.14.0
    container_name: haldir
    depends_on: [proxy] # so that haldir hands over before Compose stops the proxy
    network_mode: host
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, NET_RAW, SYS_NICE]
    devices: [/dev/net/tun] # lets haldir test the firewall
    security_opt: [label=disable] # or SELinux would block access to the host's directories
    volumes:
      - /etc/haldir:/etc/haldir:ro
      - /run/haldir:/run/haldir
      - /var/lib/haldir:/var/lib/haldir
    restart: always
    stop_grace_period: 5m
