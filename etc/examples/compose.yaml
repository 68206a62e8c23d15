# One machine of a pair, with the configuration in /etc/haldir/haldir.toml. Use this file
# on both machines. docs/install.md says how to start it, and which rights are for what.
services:
  haldir:
    image: localhost/haldir:0.9.0
    container_name: haldir
    network_mode: host
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, NET_RAW]
    devices: [/dev/net/tun] # for the test of the firewall
    security_opt: [label=disable] # SELinux would deny access to the directories of the host
    volumes:
      - /etc/haldir:/etc/haldir:ro
      - /run/haldir:/run/haldir
      - /var/lib/haldir:/var/lib/haldir
    restart: always
    stop_grace_period: 5m
