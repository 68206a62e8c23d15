# Read by the programs in this directory, which move addresses by the API of a cloud. See docs/clouds.md.
#
# Each program defines two functions for the addresses in HALDIR_ADDRESSES: here succeeds if the cloud sends them all to
# this node, and take makes the cloud do that. Its variables code and message are the patterns of an error's parts.

action=$1 file=$2 options=

# fail ends the program. haldir shows the first line of standard error as the reason.
fail() {
	printf '%s\n' "$*" >&2
	exit 2
}

# setting prints a value of the file, such as token = "abc", or else the default. A value has no characters with a
# meaning in a configuration of curl.
setting() {
	key=$(printf '%s\n' "$1" | sed 's/\./\\./g')
	quote="[\"']\{0,1\}"
	value=$(sed -n "s|^[[:space:]]*$quote$key$quote[[:space:]]*=[[:space:]]*$quote\([A-Za-z0-9/+=._:-]\{1,\}\)$quote[[:space:]]*\(#.*\)\{0,1\}\$|\1|p" "$file")
	[ -n "$value${2-}" ] || fail "$file has no line $1 = ..., or its value is not valid"
	[ "$(printf '%s\n' "$value" | wc -l)" -eq 1 ] || fail "$file has several lines $1 = ..."
	printf '%s\n' "${value:-$2}"
}

# request sends a request with the curl options in login and in its arguments, and stores the response in answer. curl
# reads the options from standard input, because every user can see a command line. The variable options is for the command
# line: there curl refuses an unknown option, but on standard input it would send the request without it.
request() {
	answer=$(printf '%s\n' "$login" "$@" | curl -q -sS $options --max-time 8 -w '\n%{http_code}' -K -) || exit 2
	status=${answer##*
}
	answer=$(printf '%s\n' "${answer%
*}" | tr -d '\r\n')
	case $status in
	2??) ;;
	*) fail "$status $(part "$code"): $(part "$message")" ;;
	esac
}

# part prints the part of the answer that the group of a pattern matches.
part() { printf '%s\n' "$answer" | sed -n "s|.*$1.*|\1|p"; }

case "$# $action" in
"2 take" | "2 here") ;;
*) fail "usage: $0 take|here FILE" ;;
esac
[ -n "${HALDIR_NODE-}" ] && [ -n "${HALDIR_ADDRESSES-}" ] || fail "HALDIR_NODE or HALDIR_ADDRESSES is missing: [vrrp.move] sets them"
mode=$(stat -L -c %a "$file") || exit 2
case $mode in
600 | 400) ;;
*) fail "other users may read $file (remedy: chmod 600 $file)" ;;
esac
