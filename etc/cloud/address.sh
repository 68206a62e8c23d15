# Shared code for the scripts in this directory, which move VIPs through a cloud's API. See docs/clouds.md.
#
# Each script sources this file and defines two functions that act on the VIPs in HALDIR_ADDRESSES: "here" succeeds if
# the cloud routes all of them to this node, and "take" asks the cloud to do so. The script also sets $code and $message
# to patterns that extract those parts of an API error.

action=$1 file=$2 options=

# fail exits with an error. haldir reports the first line of standard error as the reason.
fail() {
	printf '%s\n' "$*" >&2
	exit 2
}

# setting prints a value from the settings file, which has lines such as token = "abc", or the default if there is none.
# It only accepts characters that have no special meaning in a curl config.
setting() {
	key=$(printf '%s\n' "$1" | sed 's/\./\\./g')
	quote="[\"']\{0,1\}"
	value=$(sed -n "s|^[[:space:]]*$quote$key$quote[[:space:]]*=[[:space:]]*$quote\([A-Za-z0-9/+=._:-]\{1,\}\)$quote[[:space:]]*\(#.*\)\{0,1\}\$|\1|p" "$file")
	[ -n "$value${2-}" ] || fail "$file has no line $1 = ..., or its value is not valid"
	[ "$(printf '%s\n' "$value" | wc -l)" -eq 1 ] || fail "$file has several lines $1 = ..."
	printf '%s\n' "${value:-$2}"
}

# request calls the API with the curl options in $login and its arguments, and stores the response in $answer.
# It passes them on standard input, because any user can see a command line. $options does go on the command line,
# where curl rejects an option it doesn't know. On standard input, curl would skip it and send the request anyway.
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

# part prints the text in $answer that matches the pattern's capture group.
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
