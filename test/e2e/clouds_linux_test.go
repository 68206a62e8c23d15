package e2e

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// cloud imitates the API of a cloud, as its reference describes it. The address 192.0.2.100 belongs to a server.
type cloud struct {
	mu     sync.Mutex // held during each request
	owner  string
	next   string // the owner after a running reassignment
	polls  int    // requests until that ends
	stale  string // the owner that DescribeNetworkInterfaces still reports; empty if its answers are current
	errors []int  // statuses of the next responses
	calls  []string
}

// pollOwner advances a running reassignment by one request, and returns the owner.
func (c *cloud) pollOwner() string {
	c.polls--
	if c.polls == 0 {
		c.owner = c.next
	}
	return c.owner
}

// move starts a reassignment, which takes two requests.
func (c *cloud) move(to string) {
	c.next = to
	c.polls = 2
}

// takeRefusal returns the status of an error to answer with, or 0.
func (c *cloud) takeRefusal() int {
	if len(c.errors) == 0 {
		return 0
	}
	status := c.errors[0]
	c.errors = c.errors[1:]
	return status
}

const (
	awsKey    = "AKIDEXAMPLE"
	awsSecret = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"
	token     = "jEheVytlAoFl7F8MqUQ7jAo2hOXASztX"
)

// aws answers like the EC2 API (docs.aws.amazon.com/AWSEC2/latest/APIReference).
func (c *cloud) aws(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if path, found := strings.CutPrefix(r.URL.Path, "/latest/"); found {
		c.metadata(w, r, path)
		return
	}
	refuse := func(status int, code, message string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"+
			"<Response><Errors><Error><Code>%s</Code><Message>%s</Message></Error></Errors>"+
			"<RequestID>ea966190</RequestID></Response>",
			code, message)
	}
	body, _ := io.ReadAll(r.Body)
	form, parseErr := url.ParseQuery(string(body)) // a planned refusal takes precedence over parseErr
	c.calls = append(c.calls, form.Get("Action"))
	if status := c.takeRefusal(); status != 0 {
		refuse(status, "RequestLimitExceeded", "Request limit exceeded.")
		return
	}
	signatureErr := checkAWSSignature(r, body)
	if err := errors.Join(parseErr, signatureErr); err != nil {
		refuse(http.StatusForbidden, "SignatureDoesNotMatch", err.Error())
		return
	}
	const xmlns = `xmlns="http://ec2.amazonaws.com/doc/2016-11-15/"`
	action := form.Get("Action")
	reassignsAddress := form.Get("PrivateIpAddress.1") == "192.0.2.100" && form.Get("AllowReassignment") == "true"
	switch {
	case form.Get("Version") != "2016-11-15":
		refuse(http.StatusBadRequest, "InvalidParameterValue", "Version")
	case action == "DescribeNetworkInterfaces":
		id := form.Get("NetworkInterfaceId.1")
		second := ""
		owner := c.pollOwner()
		reportedOwner := cmp.Or(c.stale, owner)
		if reportedOwner == id {
			second = "\n<item><privateIpAddress>192.0.2.100</privateIpAddress><primary>false</primary></item>"
		}
		fmt.Fprintf(w, `<DescribeNetworkInterfacesResponse %s><requestId>fc45294c</requestId><networkInterfaceSet><item><networkInterfaceId>%s</networkInterfaceId>
<privateIpAddress>192.0.2.1</privateIpAddress><privateIpAddressesSet><item><privateIpAddress>192.0.2.1</privateIpAddress><primary>true</primary></item>%s
</privateIpAddressesSet></item></networkInterfaceSet></DescribeNetworkInterfacesResponse>`, xmlns, id, second)
	case action == "AssignPrivateIpAddresses" && reassignsAddress:
		c.move(form.Get("NetworkInterfaceId"))
		fmt.Fprintf(w, `<AssignPrivateIpAddressesResponse %s><requestId>59dbff89</requestId><return>true</return></AssignPrivateIpAddressesResponse>`,
			xmlns)
	default:
		refuse(http.StatusBadRequest, "InvalidAction", string(body))
	}
}

// metadata answers like version 2 of the instance metadata service on the server with eni-2.
func (c *cloud) metadata(w http.ResponseWriter, r *http.Request, path string) {
	const session = "AQAEAFTNrA4eEGx0AQgJ1arIq_Cc-t4tWt3fB0Hd8RKhXlKc5ccvhQ=="
	const macs = "meta-data/network/interfaces/macs/"
	hasTTL := r.Header.Get("X-aws-ec2-metadata-token-ttl-seconds") != ""
	switch {
	case path == "api/token" && r.Method == http.MethodPut && hasTTL:
		fmt.Fprint(w, session)
	case r.Header.Get("X-aws-ec2-metadata-token") != session:
		w.WriteHeader(http.StatusUnauthorized)
	case path == macs:
		fmt.Fprint(w, "0e:49:61:0f:c3:11/")
	case path == macs+"0e:49:61:0f:c3:11/local-ipv4s":
		owner := c.pollOwner()
		fmt.Fprint(w, "192.0.2.1")
		if owner == "eni-2" {
			fmt.Fprint(w, "\n192.0.2.100")
		}
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// checkAWSSignature computes signature version 4 of a request, as the AWS General Reference describes it.
func checkAWSSignature(r *http.Request, body []byte) error {
	var credential, signed, signature string
	authorization := strings.ReplaceAll(r.Header.Get("Authorization"), ",", " ")
	_, err := fmt.Sscanf(authorization, "AWS4-HMAC-SHA256 Credential=%s SignedHeaders=%s Signature=%s",
		&credential, &signed, &signature)
	if err != nil {
		return fmt.Errorf("reading the header Authorization %q: %w", r.Header.Get("Authorization"), err)
	}
	key, scope, _ := strings.Cut(credential, "/")
	at, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	timely := err == nil && time.Since(at).Abs() <= 15*time.Minute
	wantScope := at.Format("20060102") + "/eu-central-1/ec2/aws4_request"
	if !timely || key != awsKey || scope != wantScope {
		return fmt.Errorf("the credential %s does not fit to the time %v (%w)", credential, at, err)
	}
	names := strings.Split(signed, ";")
	if !slices.Contains(names, "host") || !slices.Contains(names, "x-amz-date") {
		return fmt.Errorf("the signature lacks headers: %s", signed)
	}
	hash := func(data []byte) string {
		sum := sha256.Sum256(data)
		return hex.EncodeToString(sum[:])
	}
	canonical := r.Method + "\n" + r.URL.EscapedPath() + "\n" + r.URL.RawQuery + "\n"
	for _, name := range names {
		value := r.Header.Get(name)
		if name == "host" {
			value = r.Host
		}
		canonical += name + ":" + strings.TrimSpace(value) + "\n"
	}
	canonical += "\n" + signed + "\n" + hash(body)
	toSign := strings.Join([]string{
		"AWS4-HMAC-SHA256",
		r.Header.Get("X-Amz-Date"),
		scope,
		hash([]byte(canonical)),
	}, "\n")

	// Each HMAC is the key of the next one.
	parts := append(strings.Split(scope, "/"), toSign)
	sum := []byte("AWS4" + awsSecret)
	for _, part := range parts {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(part))
		sum = mac.Sum(nil)
	}
	if hex.EncodeToString(sum) != signature {
		return errors.New("the request signature we calculated does not match the signature you provided")
	}
	return nil
}

// hetzner answers like the Hetzner Cloud API (docs.hetzner.cloud). The floating IP has the ID 4711.
func (c *cloud) hetzner(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(c.calls, r.Method+" "+r.URL.String())
	w.Header().Set("Content-Type", "application/json")
	refuse := func(status int, code, message string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "{\n  \"error\": {\n    \"message\": %q,\n    \"code\": %q,\n    \"details\": null\n  }\n}",
			message, code)
	}
	var request struct{ Server json.Number }
	post := r.Method == http.MethodPost
	declaresJSON := r.Header.Get("Content-Type") == "application/json"
	if post {
		err := json.NewDecoder(r.Body).Decode(&request)
		if err != nil || !declaresJSON {
			refuse(http.StatusBadRequest, "json_error", "invalid JSON")
			return
		}
	}
	const action = `{"id": 13, "command": "assign_floating_ip", "status": "running", "progress": 0, "error": null}`
	assigns := post && r.URL.Path == "/v1/floating_ips/4711/actions/assign"
	collidesWithMove := post && c.polls > 0
	status := c.takeRefusal()
	switch {
	case r.Header.Get("Authorization") != "Bearer "+token:
		refuse(http.StatusUnauthorized, "unauthorized", "unable to authenticate")
	case status == http.StatusTooManyRequests:
		refuse(status, "rate_limit_exceeded", "limit of 3600 requests per hour reached")
	case status == http.StatusLocked || collidesWithMove:
		refuse(http.StatusLocked, "locked", "floating IP is locked")
	case assigns && c.owner != request.Server.String():
		c.move(request.Server.String())
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, "{\n  \"action\": %s\n}", action)
	case post:
		refuse(http.StatusUnprocessableEntity, "floating_ip_assigned", "the floating IP is already assigned")
	case r.URL.String() == "/v1/floating_ips/4711/actions?status=running":
		running := ""
		c.pollOwner()
		if c.polls > 0 {
			running = action
		}
		fmt.Fprintf(w, "{\n  \"actions\": [%s],\n  \"meta\": {\"pagination\": {\"page\": 1}}\n}", running)
	case r.URL.Path == "/v1/floating_ips/4711":
		fmt.Fprintf(w, `{
  "floating_ip": {
    "id": 4711,
    "name": "web",
    "ip": "192.0.2.100",
    "server": %s,
    "labels": {
      "server": "42"
    }
  }
}`,
			c.owner)
	default:
		refuse(http.StatusNotFound, "not_found", r.URL.Path)
	}
}

// settingsOf returns the file for a program, with the servers of both nodes.
func settingsOf(program, endpoint string) string {
	if program == "aws-address" {
		return fmt.Sprintf(`endpoint = %q
metadata = %q
region = "eu-central-1"
access_key = %q # of the user haldir
secret_key = %q
lvs1 = "eni-1"
lvs2 = "eni-2"
`,
			endpoint+"/", endpoint, awsKey, awsSecret)
	}
	return fmt.Sprintf("endpoint = %q\ntoken = %q\n\nlvs1 = 42\nlvs2 = 43\n\"192.0.2.100\" = 4711\n",
		endpoint+"/v1", token)
}

// TestCloudProgramsTakeAddresses runs the programs for [vrrp.move] against imitated clouds. The namespace of the
// tests has no route to real ones.
func TestCloudProgramsTakeAddresses(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	testenv.Program(t, "curl", "curl")
	tests := map[string]struct {
		answer         func(*cloud, http.ResponseWriter, *http.Request)
		first, second  string // the servers
		errors         []int
		reasons        []string
		change, secret string
		changes        int    // requests to move the address; AWS gets one for each take
		denial         string // the output if the secret is wrong
	}{
		"aws-address": {
			answer:  (*cloud).aws,
			first:   "eni-1",
			second:  "eni-2",
			errors:  []int{503},
			reasons: []string{"503 RequestLimitExceeded: Request limit exceeded.\n"},
			change:  "AssignPrivateIpAddresses",
			secret:  awsSecret,
			changes: 3,
			denial: "403 SignatureDoesNotMatch: " +
				"the request signature we calculated does not match the signature you provided\n",
		},
		"hetzner-address": {
			answer: (*cloud).hetzner,
			first:  "42",
			second: "43",
			errors: []int{429, 423},
			reasons: []string{
				"429 rate_limit_exceeded: limit of 3600 requests per hour reached\n",
				"423 locked: floating IP is locked\n",
			},
			change:  "POST /v1/floating_ips/4711/actions/assign",
			secret:  token,
			changes: 1,
			denial:  "401 unauthorized: unable to authenticate\n",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &cloud{owner: test.first}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				test.answer(c, w, r)
			}))
			defer server.Close()
			file := filepath.Join(t.TempDir(), "cloud.toml")
			store := func(settings string) {
				t.Helper()
				writeFile(t, file, settings, 0o600)
			}
			store(settingsOf(name, server.URL))
			run := func(action string, status int, reason string) {
				t.Helper()
				cmd := exec.Command("../../etc/cloud/"+name, action, file)
				cmd.Env = append(os.Environ(), "HALDIR_NODE=lvs2", "HALDIR_ADDRESSES=192.0.2.100")
				var output bytes.Buffer
				cmd.Stdout = &output
				cmd.Stderr = &output
				err := cmd.Run()
				rightStatus := cmd.ProcessState != nil && cmd.ProcessState.ExitCode() == status
				if !rightStatus || output.String() != reason {
					t.Errorf("%s: %v, %q; want status %d and %q", action, err, &output, status, reason)
				}
			}
			refuse := func() {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.errors = slices.Clone(test.errors)
			}
			run("here", 1, "")
			refuse()
			for _, reason := range test.reasons {
				run("take", 2, reason)
			}
			refuse()
			for _, reason := range test.reasons {
				run("here", 2, reason)
			}
			run("take", 0, "")
			run("here", 0, "")
			run("take", 0, "")
			c.mu.Lock()
			owner := c.owner
			calls := slices.Clone(c.calls)
			c.mu.Unlock()
			if owner != test.second {
				t.Errorf("the address belongs to %s, want %s", owner, test.second)
			}
			changes := slices.DeleteFunc(calls, func(call string) bool { return call != test.change })
			if len(changes) != test.changes {
				t.Errorf("%d requests to move the address, want %d", len(changes), test.changes)
			}

			// The other node has just taken the address, and the API does not show that yet.
			text := settingsOf(name, server.URL)
			takesBack := func(stale string) {
				t.Helper()
				c.mu.Lock()
				c.stale = stale
				c.move(test.first)
				if name == "aws-address" {
					c.owner = test.first
				}
				c.mu.Unlock()
				run("take", 0, "")
				c.mu.Lock()
				defer c.mu.Unlock()
				if c.owner != test.second || c.polls > 0 {
					t.Errorf("after take the address belongs to %s, and moves for %d more requests", c.owner, c.polls)
				}
			}
			takesBack(test.second)
			if name == "aws-address" {
				metadata := `metadata = "` + server.URL
				withoutMetadata := strings.Replace(text, metadata, metadata+"/latest/off", 1)
				store(withoutMetadata)
				takesBack("")
			}

			store(text + "lvs2 = 44\n")
			run("take", 2, file+" has several lines lvs2 = ...\n")
			store(strings.Replace(text, test.secret, "wrong", 1))
			run("take", 2, test.denial)
			store(strings.Replace(text, "lvs2 =", "web2 =", 1))
			run("take", 2, file+" has no line lvs2 = ..., or its value is not valid\n")
			testenv.Must(t, os.Chmod(file, 0o640))
			run("take", 2, "other users may read "+file+" (remedy: chmod 600 "+file+")\n")
		})
	}
}

// An old curl only warns of an unknown option on its standard input, and would send the secret key as a password.
func TestAWSProgramSendsNothingThatItCannotSign(t *testing.T) {
	dir := t.TempDir()
	const oldCurl = `#!/bin/sh
case "$*" in *--aws-sigv4*) echo "curl: option --aws-sigv4: is unknown" >&2; exit 2 ;; esac
echo "sent a request" >&2; exit 1`
	writeFile(t, filepath.Join(dir, "curl"), oldCurl, 0o700)
	file := filepath.Join(dir, "cloud.toml")
	settings := settingsOf("aws-address", "http://127.0.0.1:1")
	writeFile(t, file, settings, 0o600)
	tests := map[string]string{
		"192.0.2.100":               "curl: option --aws-sigv4",
		"192.0.2.100 2001:db8::100": "only IPv4 addresses",
	}
	for addresses, want := range tests {
		cmd := exec.Command(testenv.Path(t, "etc/cloud/aws-address"), "take", file)
		oldCurlFirst := dir + ":" + os.Getenv("PATH")
		cmd.Env = []string{"PATH=" + oldCurlFirst, "HALDIR_NODE=lvs2", "HALDIR_ADDRESSES=" + addresses}
		out, err := cmd.CombinedOutput()
		if err == nil || !strings.HasPrefix(string(out), want) {
			t.Errorf("%s: %v, %q, want %q", addresses, err, out, want)
		}
	}
}
