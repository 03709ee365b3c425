package remote

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"
)

func TestAWSCredentialsInPlaceOfTheirFileAreNotShown(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	cc := &credentials.CredContext{Client: server.Client()}
	t.Setenv("AWS_CONFIG_FILE", writeFile(t, "[default]\nregion = eu-west-1\n"))
	for _, secret := range []string{"wJalrXUtnFEMI", strings.Repeat("wJalrXUtnFEMI", 40)} {
		t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", secret)
		_, err := (&roleCredentials{credentials.IAM{Endpoint: server.URL}}).RetrieveWithCredContext(cc)
		require.ErrorContains(t, err, "$AWS_WEB_IDENTITY_TOKEN_FILE")
		require.NotContains(t, err.Error(), secret)

		t.Setenv("AWS_SHARED_CREDENTIALS_FILE", secret)
		if _, err = new(userCredentials).fromProfile(cc, "default"); err != nil {
			require.NotContains(t, err.Error(), secret)
		}
	}
}
