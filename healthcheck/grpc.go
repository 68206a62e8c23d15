package healthcheck

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// GRPC uses the gRPC health checking protocol (grpc.health.v1, Check) over HTTP/2 without TLS. It passes if
// the answer is SERVING.
type GRPC struct {
	// Service is the name of the service. If it is empty, the whole server is checked.
	Service string `json:"service,omitempty"`
	// Host is the authority in the request. It defaults to the target's address and port.
	Host string `json:"host,omitempty"`
}

// GRPCS is GRPC over TLS.
type GRPCS struct {
	GRPC
	TLS
}

func (s GRPC) validate() error {
	switch {
	case !isHost(s.Host):
		return fmt.Errorf("host %q: not an authority", s.Host)
	case len(s.Service) > 1024:
		return errors.New("service is longer than 1024 bytes")
	}
	return nil
}

func (s GRPC) checker() (Checker, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	return overTCP(func(ctx context.Context, _ time.Time, t Target, conn *session) Result {
		return s.check(ctx, t, "http", conn)
	}), nil
}

func (s GRPCS) checker() (Checker, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	client, err := s.TLS.client(s.Host, "h2")
	if err != nil {
		return nil, err
	}
	return client.overTLS(func(ctx context.Context, t Target, conn *session) Result {
		return s.check(ctx, t, "https", conn.secure)
	}), nil
}

func (s GRPC) check(ctx context.Context, t Target, scheme string, conn net.Conn) Result {
	request := (&http.Request{
		Method: http.MethodPost, Host: cmp.Or(s.Host, t.Address.String()),
		URL:    &url.URL{Scheme: scheme, Host: t.Address.String(), Path: "/grpc.health.v1.Health/Check"},
		Header: http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}, "User-Agent": {"haldir"}},
		Body:   io.NopCloser(bytes.NewReader(healthRequest(s.Service))),
	}).WithContext(ctx)
	return requestHTTP2(ctx, conn, request, func(response *http.Response) Result { return judgeGRPC(ctx, response) })
}

func judgeGRPC(ctx context.Context, response *http.Response) Result {
	if response.StatusCode != http.StatusOK {
		return failure(ReasonStatus, fmt.Sprintf("status %d", response.StatusCode))
	}
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "application/grpc") {
		return failure(ReasonMalformed, "not gRPC")
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, readLimit))
	switch {
	case err != nil && ctx.Err() != nil:
		return talkResult(ctx.Err(), "the answer")
	case err != nil:
		return bodyResult(err)
	case len(body) == readLimit:
		return talkResult(errTooLong, "the answer")
	}
	// An answer without a body has its status in the headers.
	return judgeHealth(body, cmp.Or(response.Trailer.Get("Grpc-Status"), response.Header.Get("Grpc-Status")),
		cmp.Or(response.Trailer.Get("Grpc-Message"), response.Header.Get("Grpc-Message")))
}

// healthRequest returns a framed HealthCheckRequest: field 1 is the service.
func healthRequest(service string) []byte {
	var message []byte
	if service != "" {
		message = protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), service)
	}
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
}

// judgeHealth returns the result for the body and the status of a gRPC answer.
func judgeHealth(body []byte, status, message string) Result {
	switch status {
	case "0":
	case "":
		return failure(ReasonMalformed, "no gRPC status")
	case "5":
		return failure(ReasonUnexpected, "the server does not know the service")
	case "12":
		return failure(ReasonUnexpected, "the server does not offer health checks")
	default:
		return failure(ReasonUnexpected, shorten("gRPC status "+status+" "+message))
	}
	serving, err := parseHealth(body)
	if err != nil {
		return failure(ReasonMalformed, err.Error())
	}
	switch serving {
	case 1:
		return Result{Outcome: Pass, Reason: ReasonAnswered, Detail: "SERVING"}
	case 2:
		return failure(ReasonUnexpected, "NOT_SERVING")
	case 3:
		return failure(ReasonUnexpected, "SERVICE_UNKNOWN")
	}
	return failure(ReasonUnexpected, fmt.Sprintf("status of service %d", serving))
}

// parseHealth reads a framed HealthCheckResponse: field 1 is the status.
func parseHealth(body []byte) (serving uint64, err error) {
	switch {
	case len(body) < 5 || uint64(len(body)-5) < uint64(binary.BigEndian.Uint32(body[1:5])):
		return 0, errors.New("the message is cut short")
	case body[0] != 0:
		return 0, errors.New("the message is compressed, but the request did not allow that")
	}
	for message := body[5 : 5+binary.BigEndian.Uint32(body[1:5])]; len(message) > 0; {
		number, kind, n := protowire.ConsumeTag(message)
		if n >= 0 {
			message = message[n:]
			if number == 1 && kind == protowire.VarintType {
				serving, n = protowire.ConsumeVarint(message)
			} else {
				n = protowire.ConsumeFieldValue(number, kind, message)
			}
		}
		if n < 0 {
			return 0, errors.New("the message is malformed")
		}
		message = message[n:]
	}
	return serving, nil
}
