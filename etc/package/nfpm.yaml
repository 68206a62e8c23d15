# The .deb and .rpm of haldir, built by nfpm. scripts/dist sets the variables, and adds the
# documentation at the end.
name: haldir
arch: ${ARCH}
version: ${RELEASE}
section: net
maintainer: ${MAINTAINER}
description: |
  Virtual IP failover (VRRP) for proxies and databases, and an LVS load balancer
  Haldir keeps a virtual IP (VIP) reachable on a pair of machines. It can also
  balance connections with IPVS, check the real servers' health and set them up.
  Installing it starts nothing. To get started, see haldir(8) or run haldir init.
homepage: ${PLACE}
license: Apache-2.0
suggests: [ipvsadm, curl]
changelog: dist/stage/changelog.yaml
rpm: {group: System Environment/Daemons, buildhost: localhost}
scripts:
  postinstall: etc/package/postinstall
  preremove: etc/package/preremove
  postremove: etc/package/postremove
contents:
  - {src: "dist/stage/haldir-${ARCH}", dst: /usr/sbin/haldir, expand: true, file_info: {mode: 0755}}
  # dpkg asks about a changed conffile, so postinstall copies this file if /etc has none. rpm never asks.
  - {src: etc/haldir.toml, dst: /usr/share/haldir/haldir.toml, file_info: {mode: 0644}}
  - {src: etc/haldir.toml, dst: /etc/haldir/haldir.toml, type: config|noreplace, packager: rpm, file_info: {mode: 0644}}
  - {src: etc/package/lintian-overrides, dst: /usr/share/lintian/overrides/haldir, packager: deb, file_info: {mode: 0644}}
  - {src: etc/cloud/aws-address, dst: /usr/lib/haldir/aws-address, file_info: {mode: 0755}}
  - {src: etc/cloud/hetzner-address, dst: /usr/lib/haldir/hetzner-address, file_info: {mode: 0755}}
  - {src: etc/cloud/address.sh, dst: /usr/lib/haldir/address.sh, file_info: {mode: 0644}}
  - {src: etc/firewall/haldir-node.xml, dst: /usr/lib/firewalld/services/haldir-node.xml, file_info: {mode: 0644}}
  - {src: etc/firewall/haldir-node.ufw, dst: /etc/ufw/applications.d/haldir-node, type: config|noreplace, file_info: {mode: 0644}}
  - {src: etc/monitoring/alerts.yml, dst: /usr/share/haldir/monitoring/alerts.yml, file_info: {mode: 0644}}
  - {src: etc/monitoring/dashboard.json, dst: /usr/share/haldir/monitoring/dashboard.json, file_info: {mode: 0644}}
  - {src: etc/systemd/hardening.conf, dst: /usr/share/haldir/haldir.service.d/hardening.conf, file_info: {mode: 0644}}
  - {src: etc/systemd/haldir.service, dst: /usr/lib/systemd/system/haldir.service, file_info: {mode: 0644}}
  - {src: etc/systemd/haldir-handover.service, dst: /usr/lib/systemd/system/haldir-handover.service, file_info: {mode: 0644}}
  - {src: etc/systemd/haldir-realserver.service, dst: /usr/lib/systemd/system/haldir-realserver.service, file_info: {mode: 0644}}
  - {src: etc/systemd/haldir-drill.service, dst: /usr/lib/systemd/system/haldir-drill.service, file_info: {mode: 0644}}
  - {src: etc/systemd/haldir-drill.timer, dst: /usr/lib/systemd/system/haldir-drill.timer, file_info: {mode: 0644}}
  - {src: etc/systemd/haldir-probe.service, dst: /usr/lib/systemd/system/haldir-probe.service, file_info: {mode: 0644}}
  - {src: dist/stage/man/haldir.bash, dst: /usr/share/bash-completion/completions/haldir, file_info: {mode: 0644}}
  - {src: dist/stage/man/haldir.fish, dst: /usr/share/fish/vendor_completions.d/haldir.fish, file_info: {mode: 0644}}
  - {src: dist/stage/man/_haldir, dst: /usr/share/zsh/vendor-completions/_haldir, packager: deb, file_info: {mode: 0644}}
  - {src: dist/stage/man/_haldir, dst: /usr/share/zsh/site-functions/_haldir, packager: rpm, file_info: {mode: 0644}}
