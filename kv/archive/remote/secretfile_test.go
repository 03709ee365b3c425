package remote

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"
)

func TestAWSCredentialsInPlaceOfTheirFileAreNotShown(t *testing.T) {
	isolate(t)
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	transport := &http.Transport{DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}}
	cc := &credentials.CredContext{Client: &http.Client{Transport: transport}}
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	t.Setenv("AWS_CONFIG_FILE", writeFile(t, "[default]\nregion = eu-west-1\n"))
	for _, secret := range []string{"wJalrXUtnFEMI", strings.Repeat("wJalrXUtnFEMI", 40)} {
		t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", secret)
		_, err := (&keyProvider{role: true}).RetrieveWithCredContext(cc)
		require.ErrorContains(t, err, "$AWS_WEB_IDENTITY_TOKEN_FILE")
		require.NotContains(t, err.Error(), secret)

		t.Setenv("AWS_SHARED_CREDENTIALS_FILE", secret)
		if _, err = new(keyProvider).RetrieveWithCredContext(cc); err != nil {
			require.NotContains(t, err.Error(), secret)
		}
	}
}
