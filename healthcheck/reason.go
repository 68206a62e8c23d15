package healthcheck

// Reason is the reason for the outcome of a check. Logs, status and metrics show it unchanged.
type Reason string

// The reasons.
const (
	ReasonConnected   Reason = "connected"
	ReasonAnswered    Reason = "answered as expected"
	ReasonLogin       Reason = "login refused" // by a working database: a pass with a warning
	ReasonNotRefused  Reason = "not refused"   // no reply, and the check accepts that
	ReasonExit        Reason = "script failed"
	ReasonAgent       Reason = "agent says so"              // the detail holds the agent's line
	ReasonVIP         Reason = "virtual address not served" // the server answers only at its own address
	ReasonPresent     Reason = "file present"
	ReasonAbsent      Reason = "file absent"
	ReasonNotLeader   Reason = "not the leader" // see Target.Leader; the detail holds the answer
	ReasonRefused     Reason = "connection refused"
	ReasonTimeout     Reason = "timeout"
	ReasonHangs       Reason = "server accepts nobody"    // it keeps clients waiting and accepts none, so it may also be full
	ReasonUnreachable Reason = "unreachable"              // no route, or no answer to ARP or neighbor solicitations
	ReasonProhibited  Reason = "prohibited"               // a rule or route of this host forbids the connection
	ReasonClosed      Reason = "closed by the server"     // before it answered
	ReasonReset       Reason = "reset by the server"      // before it answered
	ReasonUnexpected  Reason = "unexpected reply"         // well-formed, but not the expected one
	ReasonMalformed   Reason = "malformed reply"          // violates the protocol
	ReasonTooLong     Reason = "reply too long"           // the limit was reached before the end or a match
	ReasonStatus      Reason = "unexpected status"        // of an HTTP response
	ReasonHeader      Reason = "unexpected header"        // a header is missing or has another value
	ReasonBody        Reason = "unexpected body"          // the body does not meet the conditions
	ReasonTLS         Reason = "TLS handshake failed"     // the detail holds the server's alert or the problem
	ReasonCertificate Reason = "certificate refused"      // untrusted, for a different name, or not valid now
	ReasonExpires     Reason = "certificate expires soon" // a warning or a failure, depending on the time left
	ReasonResources   Reason = "out of resources"         // this host has no free descriptor, port or memory: inconclusive
	ReasonCannot      Reason = "check cannot be made"     // this host lacks something for the check: inconclusive
	ReasonPanic       Reason = "checker panicked"         // a bug, which is in the log: inconclusive
	ReasonInvalid     Reason = "invalid target"           // the target is not checked; the detail holds the error
	ReasonError       Reason = "error"                    // any other error, which is in the detail
)
