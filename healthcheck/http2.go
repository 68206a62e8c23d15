package healthcheck

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
)

// http2Transport returns a transport for HTTP/2 on one connection. Its buffers are small, which
// limits how much a server can send.
func http2Transport(conn net.Conn) *http.Transport {
	var protocols http.Protocols
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	dial := func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	return &http.Transport{
		Protocols:              &protocols,
		DialContext:            dial,
		DialTLSContext:         dial,
		DisableCompression:     true,
		MaxResponseHeaderBytes: readLimit,
		HTTP2: &http.HTTP2Config{
			MaxReceiveBufferPerConnection: readLimit,
			MaxReceiveBufferPerStream:     readLimit,
		},
	}
}

// requestHTTP2 makes the only request on a connection. The callback judge returns the result for the response.
func requestHTTP2(ctx context.Context, conn net.Conn, request *http.Request, judge func(*http.Response) Result) Result {
	client, err := http2Transport(conn).NewClientConn(ctx, request.URL.Scheme, request.URL.Host)
	if err != nil {
		return handshakeResult(err)
	}
	defer client.Close()
	response, err := client.RoundTrip(request)
	if err != nil {
		return http2Result(ctx, err)
	}
	defer response.Body.Close()
	return judge(response)
}

// endedEarlyText is the error text of net/http for a connection that ended before the request was sent. That error
// has no type to test for.
const endedEarlyText = "http2: client conn could not be established"

// http2Result returns the result for an error of an HTTP/2 request.
func http2Result(ctx context.Context, err error) Result {
	const awaited = "the answer"
	if ctx.Err() != nil {
		return exchangeResult(ctx.Err(), awaited)
	}
	if err.Error() == endedEarlyText {
		err = io.EOF
	}
	r := exchangeResult(err, awaited)
	_, isNetError := errors.AsType[net.Error](err)
	if r.Reason == ReasonError && !isNetError {
		r.Reason = ReasonMalformed
		r.Detail = shorten(err.Error())
	}
	return r
}
