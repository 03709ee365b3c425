package remote

import (
	"net/http"

	"github.com/ledgerkv/ledgerkv/internal/base/throttle"
)

// reportingRefusals lets a node's other requests back off too, while the client repeats one that was throttled.
type reportingRefusals struct{ http.RoundTripper }

func (t reportingRefusals) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusTooManyRequests || response.StatusCode == http.StatusServiceUnavailable {
		throttle.Refused(request.Context())
	}
	return response, nil
}
