package remote

import (
	"context"
	"errors"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

// hostRecorder answers requests without a connection.
type hostRecorder struct{ host string }

func (h *hostRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	h.host = r.URL.Host
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody, Request: r}, nil
}

func TestAmazonEndpointsKeepTheirNames(t *testing.T) {
	isolate(t)
	const plain, dual = "s3.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com"
	for _, c := range []struct{ endpoint, variable, ip, want string }{
		{"s3.amazonaws.com", "", "10.0.0.1", plain},
		{plain, "", "10.0.0.1", plain},
		{dual, "", "10.0.0.1", dual},
		{plain, "true", "10.0.0.1", dual},
		{plain, "", "127.0.0.1", dual},
		{plain, "false", "127.0.0.1", plain},
	} {
		t.Setenv("AWS_USE_DUALSTACK_ENDPOINT", c.variable)
		s := &s3{
			s3Location: s3Location{bucket: "backups", host: c.endpoint},
			local:      []net.Addr{&net.IPNet{IP: net.ParseIP("2001:db8::1")}, &net.IPNet{IP: net.ParseIP(c.ip)}},
			transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
				return nil, errors.New("the test must not connect")
			}},
		}
		var mock hostRecorder
		s.transport.RegisterProtocol("https", &mock)
		require.NoError(t, s.useRegion("eu-west-1"))
		require.NoError(t, s.Delete(t.Context(), "a"))
		require.Equal(t, "backups."+c.want, mock.host, c)
	}
}
