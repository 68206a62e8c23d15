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
	body := bytes.NewReader(healthRequest(s.Service))
	request := &http.Request{
		Method: http.MethodPost,
		Host:   cmp.Or(s.Host, t.Address.String()),
		URL:    &url.URL{Scheme: scheme, Host: t.Address.String(), Path: "/grpc.health.v1.Health/Check"},
		Header: http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}, "User-Agent": {"haldir"}},
		Body:   io.NopCloser(body),
	}
	judge := func(response *http.Response) Result { return judgeGRPC(ctx, response) }
	return requestHTTP2(ctx, conn, request.WithContext(ctx), judge)
}

func judgeGRPC(ctx context.Context, response *http.Response) Result {
	if response.StatusCode != http.StatusOK {
		detail := fmt.Sprintf("status %d", response.StatusCode)
		return Result{Outcome: Fail, Reason: ReasonStatus, Detail: detail, StatusCode: response.StatusCode}
	}
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "application/grpc") {
		return failure(ReasonMalformed, "not gRPC")
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, readLimit))
	switch {
	case err != nil && ctx.Err() != nil:
		return exchangeResult(ctx.Err(), "the answer")
	case err != nil:
		return bodyResult(err)
	case len(body) == readLimit:
		return exchangeResult(errTooLong, "the answer")
	}
	// An answer without a body has its status in the headers.
	status := cmp.Or(response.Trailer.Get("Grpc-Status"), response.Header.Get("Grpc-Status"))
	message := cmp.Or(response.Trailer.Get("Grpc-Message"), response.Header.Get("Grpc-Message"))
	return judgeHealth(body, status, message)
}

// A frame of gRPC begins with a flag for compression and the length of the message in 4 bytes.
const (
	grpcUncompressed = 0
	grpcHeaderLen    = 5
)

// Status codes of gRPC.
const (
	grpcOK            = "0"
	grpcNotFound      = "5"
	grpcUnimplemented = "12"
)

// Values of the status in a HealthCheckResponse.
const (
	healthServing        = 1
	healthNotServing     = 2
	healthServiceUnknown = 3
)

// Numbers of the protobuf fields.
const (
	healthServiceField = 1 // in a HealthCheckRequest
	healthStatusField  = 1 // in a HealthCheckResponse
)

// healthRequest returns a framed HealthCheckRequest for the service.
func healthRequest(service string) []byte {
	var message []byte
	if service != "" {
		message = protowire.AppendTag(message, healthServiceField, protowire.BytesType)
		message = protowire.AppendString(message, service)
	}
	frame := []byte{grpcUncompressed}
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(message)))
	return append(frame, message...)
}

// judgeHealth returns the result for the body and the status of a gRPC answer.
func judgeHealth(body []byte, status, message string) Result {
	switch status {
	case grpcOK: // the body decides
	case "":
		return failure(ReasonMalformed, "no gRPC status")
	case grpcNotFound:
		return failure(ReasonUnexpected, "the server does not know the service")
	case grpcUnimplemented:
		return failure(ReasonUnexpected, "the server does not offer health checks")
	default:
		return failure(ReasonUnexpected, shorten("gRPC status "+status+" "+message))
	}
	serving, err := parseHealth(body)
	if err != nil {
		return failure(ReasonMalformed, err.Error())
	}
	switch serving {
	case healthServing:
		return Result{Outcome: Pass, Reason: ReasonAnswered, Detail: "SERVING"}
	case healthNotServing:
		return failure(ReasonUnexpected, "NOT_SERVING")
	case healthServiceUnknown:
		return failure(ReasonUnexpected, "SERVICE_UNKNOWN")
	}
	return failure(ReasonUnexpected, fmt.Sprintf("status of service %d", serving))
}

// unframe returns the message in the first frame of a body.
func unframe(body []byte) ([]byte, error) {
	errShort := errors.New("the message is cut short")
	if len(body) < grpcHeaderLen {
		return nil, errShort
	}
	compression := body[0]
	length := binary.BigEndian.Uint32(body[1:])
	rest := body[grpcHeaderLen:]
	switch {
	case uint64(len(rest)) < uint64(length):
		return nil, errShort
	case compression != grpcUncompressed:
		return nil, errors.New("the message is compressed, but the request did not allow that")
	}
	return rest[:length], nil
}

// parseHealth returns the status in a framed HealthCheckResponse.
func parseHealth(body []byte) (serving uint64, err error) {
	message, err := unframe(body)
	if err != nil {
		return 0, err
	}
	errMalformed := errors.New("the message is malformed")
	for len(message) > 0 {
		// n is the number of bytes consumed, or negative after an error.
		number, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return 0, errMalformed
		}
		message = message[n:]

		if number == healthStatusField && kind == protowire.VarintType {
			serving, n = protowire.ConsumeVarint(message)
		} else {
			n = protowire.ConsumeFieldValue(number, kind, message)
		}
		if n < 0 {
			return 0, errMalformed
		}
		message = message[n:]
	}
	return serving, nil
}
