package remote

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const testSecret = "hunter2hunter2"

// isolate replaces the user's AWS settings, so that no test uses them. A URL without an endpoint leads
// to a local server that fails the test.
func isolate(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	trap := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("a request went to the default endpoint: %s", r.URL)
	}))
	t.Cleanup(trap.Close)
	t.Setenv("AWS_ENDPOINT_URL", trap.URL)
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", trap.URL)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", trap.URL)
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "config"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "credentials"))
	t.Setenv("AWS_ACCESS_KEY_ID", "tester")
	t.Setenv("AWS_SECRET_ACCESS_KEY", testSecret)
}

func TestS3URLs(t *testing.T) {
	isolate(t)
	t.Setenv("AWS_ENDPOINT_URL", "") // this test only parses
	const local = "endpoint=http://127.0.0.1:9000"
	for url, want := range map[string]s3Location{
		"s3://backups": {bucket: "backups", host: "s3.amazonaws.com"},
		"s3://backups/a/b/?region=eu-north-1": {
			bucket: "backups", prefix: "a/b/", host: "s3.amazonaws.com", region: "eu-north-1",
		},
		"s3://backups/a%40b?" + local: {
			bucket: "backups", prefix: "a@b/", host: "127.0.0.1:9000", region: "us-east-1", plainHTTP: true,
		},
	} {
		got, err := parseS3(url)
		require.NoError(t, err, url)
		require.Equal(t, want, got, url)
	}
	t.Setenv("AWS_ENDPOINT_URL", "https://127.0.0.1:9001/")
	t.Setenv("AWS_REGION", "home")
	got, err := parseS3("s3://backups")
	require.NoError(t, err)
	require.Equal(t, s3Location{bucket: "backups", host: "127.0.0.1:9001", region: "home"}, got)
	got, err = parseS3("s3://backups?region=other&" + local)
	require.NoError(t, err)
	require.Equal(t, s3Location{bucket: "backups", host: "127.0.0.1:9000", region: "other", plainHTTP: true}, got)
}

func TestWrongDestinationsAreRefusedAndNotQuoted(t *testing.T) {
	isolate(t)
	for destination, want := range map[string]string{
		"":                            "expected a directory or s3://",
		"s3:/backups":                 "expected s3://BUCKET/PREFIX",
		"s3://":                       "expected s3://BUCKET/PREFIX",
		"gs://backups":                "expected s3://BUCKET/PREFIX",
		"http://127.0.0.1/backups":    "add ?endpoint=",
		"s3://127.0.0.1:9000/backups": "found a host and a port",
		"s3://b":                      "shorter than 3",
		"s3://backups/a/../b":         "expected a prefix",
		"s3://backups/" + strings.Repeat("p", 513):                       "expected a prefix",
		"s3://id:" + testSecret + "/x@backups":                           "expected no credentials",
		"s3://backups?secret=" + testSecret:                              "unknown parameter",
		"s3://backups?credentials=" + testSecret:                         "expected credentials=role",
		"s3://backups?addressing=dns":                                    "expected addressing=virtual or",
		"s3://backups?addressing=virtual":                                "found an IP address",
		"s3://backups?region=a&region=b":                                 "exactly one value",
		"s3://backups?endpoint=":                                         "exactly one value",
		"s3://backups?endpoint=127.0.0.1:9000":                           "expected an endpoint of the form",
		"s3://backups?endpoint=http://id:" + testSecret + "%40127.0.0.1": "expected an endpoint of the form",
	} {
		_, err := Open(destination)
		require.ErrorContains(t, err, want, destination)
		require.NotContains(t, err.Error(), testSecret)
	}
}

func TestADirectoryIsCreatedByTheFirstWrite(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "archive")
	storage, err := Open(dir)
	require.NoError(t, err)
	require.NoDirExists(t, dir)
	require.NoError(t, storage.Put(t.Context(), "data/file", nil))
	require.FileExists(t, filepath.Join(dir, "data", "file"))
}

func TestAProfileNamesTheServerAndTheRegion(t *testing.T) {
	isolate(t)
	t.Setenv("AWS_ENDPOINT_URL", "") // this test only parses
	const (
		config, keys = "AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"
		endpoint     = "endpoint_url = http://127.0.0.1:9000\n"
		services     = "[default]\nservices = own\n[services own]\n"
		own, amazon  = "127.0.0.1:9000 us-east-1", "s3.amazonaws.com "
	)
	for name, c := range map[string]struct{ profile, file, text, want string }{
		"the default profile": {"", config, "[default]\n" + endpoint, own},
		"a named profile":     {"own", config, "[profile own]\nregion = home\n" + endpoint, "127.0.0.1:9000 home"},
		"beside the keys":     {"own", keys, "[own]\n" + endpoint, own},
		"for the service S3":  {"", config, services + "s3 =\n  " + endpoint, own},
		"for another service": {"", config, services + "dynamodb =\n  " + endpoint, amazon},
		"another profile":     {"", config, "[profile own]\n" + endpoint, amazon},
		"ignored":             {"", config, "[default]\nignore_configured_endpoint_urls = true\n" + endpoint, amazon},
		"only a region":       {"", config, "[default]\nregion = eu-west-1\n", amazon + "eu-west-1"},
		"invalid":             {"", config, "[default]\nsource_profile = none\n" + endpoint, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(c.file, writeFile(t, c.text))
			t.Setenv("AWS_PROFILE", c.profile)
			at, err := parseS3("s3://backups")
			if c.want == "" {
				require.ErrorContains(t, err, "role_arn")
			} else {
				require.NoError(t, err)
				require.Equal(t, c.want, at.host+" "+at.region)
			}
			at, err = parseS3("s3://backups?endpoint=https://s3.amazonaws.com")
			require.NoError(t, err)
			require.Equal(t, "s3://s3.amazonaws.com/backups/", at.Location())
		})
	}
}
