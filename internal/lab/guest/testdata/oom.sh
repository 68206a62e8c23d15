# Runs haldir in the sandbox of the real systemd, and makes each kind of script leak until the OOM killer ends it.
# TestLeakingScriptsKillOnlyThemselves runs this in the test VM.
set -eu
[ -n "$HALDIR_GUEST" ] # never on a real machine
units=/etc/systemd/system
cgroup=/tmp/cgroup/node

await() {
	local deadline=$((SECONDS + 120))
	until "${@:2}" >/dev/null 2>&1; do
		[ $SECONDS -lt $deadline ] || { echo "timed out waiting for $1"; cat /tmp/haldir.log; dmesg | tail -n 20; exit 1; }
		sleep 0.5
	done
}
inside() { nsenter --all --target "$init" "$@"; }
property() { inside systemctl show --value --property "$2" "$1"; }
is() { [ "$(property "$1" ActiveState)" = "$2" ]; }
victims() { dmesg | sed -n 's/.*Killed process [0-9]* (\([^)]*\)).*/\1/p' | tr '\n' ' '; }

mkdir -p $units/haldir.service.d /etc/haldir /usr/local/bin /var/tmp /var/lib /tmp/cgroup
chmod 755 /
printf '%s\n' root:x:0:0::/root:/bin/sh nobody:x:65534:65534::/:/bin/sh >/etc/passwd
printf '%s\n' root:x:0: nogroup:x:65534: >/etc/group
mount -t cgroup2 none /tmp/cgroup
echo +memory >/tmp/cgroup/cgroup.subtree_control
mkdir "$cgroup"
echo -1000 >/proc/$$/oom_score_adj

cp /units/haldir.service $units/
cp /units/hardening.conf $units/haldir.service.d/
# The batch policy lets a new script run ahead of haldir, as it would on a second CPU.
printf '%s\n' '[Service]' CPUSchedulingPolicy=batch StandardOutput=append:/tmp/haldir.log ReadWritePaths=/run/leak \
	>$units/haldir.service.d/test.conf
for target in sysinit basic shutdown network-online; do
	printf '%s\n' '[Unit]' DefaultDependencies=no >$units/$target.target
done
printf '%s\n' '[Unit]' 'Wants=haldir.service proxy.service' >$units/test.target
# The proxy only has to be an ordinary process, which the kernel would rather kill than a protected script.
printf '%s\n' '[Service]' 'ExecStart=/bin/sleep infinity' StandardOutput=null OOMScoreAdjust=0 >$units/proxy.service

# The leak is in a child that the script forks immediately. It starts when /run/leak/KIND appears.
cat >/usr/local/bin/leak <<'END'
#!/bin/sh
(
	while [ "$1" = hook ] && [ ! -e /run/leak/hook ]; do sleep 0.5; done
	[ -e "/run/leak/$1" ] || exit 0
	rm "/run/leak/$1"
	exec tail /dev/zero
) &
wait $!
END
chmod 755 /usr/local/bin/leak
cat >/etc/haldir/haldir.toml <<'END'
[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = 150
interval = "1s"
addresses = ["192.0.2.100/24"]
track = [{ script = ["/usr/local/bin/leak", "tracker"], every = "1s", timeout = "2m", rise = 1 }]
notify = { master = ["/usr/local/bin/leak", "hook"], timeout = "5m" }

[[service]]
name = "web"
listen = ["192.0.2.100:80"]
forward = "dr"
real = [{ address = "192.0.2.11" }]
check = { type = "exec", command = ["/usr/local/bin/leak", "check"], every = "1s", timeout = "2m" }
END

unshare --pid --fork --kill-child --mount --net sh -ec '
	echo 0 >$0/cgroup.procs
	exec unshare --cgroup sh -ec "
		mount -t proc none /proc; mount -t tmpfs -o mode=755 none /run; mkdir -m 777 /run/leak
		mount -t cgroup2 none /sys/fs/cgroup
		ip link add eth0 up type veth peer switch; ip link set switch up; ip address add 192.0.2.2/24 dev eth0
		container=test exec /lib/systemd/systemd --system --unit=test.target --log-target=kmsg"' "$cgroup" &
outer=$!
trap 'echo 1 >$cgroup/cgroup.kill; wait' EXIT
await systemd grep -q . /proc/$outer/task/$outer/children
init=$(tr -d ' ' </proc/$outer/task/$outer/children)
holds_vip() { inside ip address show eth0 | grep -q 192.0.2.100/; }
await "the VIP" holds_vip
await "the proxy" is proxy active

processes() {
	echo "haldir: $(property haldir MainPID) $(property haldir ActiveState), proxy: $(property proxy MainPID)"
	grep -lx haldir /proc/[0-9]*/comm 2>/dev/null || true
}
await haldir is haldir active
before=$(processes)
for kind in tracker check hook; do
	dmesg --clear
	inside touch /run/leak/$kind
	killed() { [[ $(victims) == *tail* ]]; }
	await "the OOM killer to end the $kind" killed
	noticed() { dmesg | grep -q 'haldir.service: .*OOM killer'; }
	await "systemd to notice" noticed
	after=$(processes)
	if [ "$after" != "$before" ] || ! holds_vip; then
		printf 'after the %s leaked, the OOM killer ended: %s\nbefore: %s\nafter: %s\n' $kind "$(victims)" "$before" "$after"
		exit 1
	fi
	echo "$kind: $(victims)"
done
