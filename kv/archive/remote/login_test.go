package remote

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// awsMock stands in for S3, STS and the metadata addresses. A role's key ID is its name.
type awsMock struct {
	mu  sync.Mutex
	log []string
}

// mockAWS points all endpoints at a mock, and removes the keys from the environment. Call isolate first.
func mockAWS(t *testing.T) *awsMock {
	mock := new(awsMock)
	server := httptest.NewServer(mock)
	t.Cleanup(server.Close)
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.URL)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", server.URL+"/container")
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	return mock
}

var signer = regexp.MustCompile(`Credential=([^/]*)|$`)

func (m *awsMock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	const expiry = "2099-01-01T00:00:00Z"
	key := signer.FindStringSubmatch(r.Header.Get("Authorization"))[1]
	switch {
	case r.Method == http.MethodPost:
		role := path.Base(r.FormValue("RoleArn"))
		m.log = append(m.log, key+" assumes "+role)
		if role != "unanswered" {
			fmt.Fprintf(w, "<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId>"+
				"<SecretAccessKey>%s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>%s</Expiration>"+
				"</Credentials></%[1]sResult></%[1]sResponse>", r.FormValue("Action"), role, testSecret, expiry)
		}
	case key != "":
		m.log = append(m.log, key+" puts")
	default:
		m.log = append(m.log, "metadata")
		fmt.Fprintf(w, `{"AccessKeyId": "machine", "SecretAccessKey": %q, "Token": "t", "Expiration": %q}`,
			testSecret, expiry)
	}
}

func (m *awsMock) requests() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.log
}

func roleProfile(name, source string) string {
	return fmt.Sprintf("[profile %s]\nrole_arn = arn:aws:iam::123456789012:role/%[1]s\n%s\n", name, source)
}

func putTwice(t *testing.T, parameters string) error {
	storage, err := Open("s3://backups" + parameters)
	for i := 0; i < 2 && err == nil; i++ {
		err = storage.Put(t.Context(), "a", nil)
	}
	return err
}

func TestAProfileSignsAsInAWSsToolsAndOnlyRoleAsksTheMachine(t *testing.T) {
	var keys string
	for _, name := range []string{"default", "prod", "own"} {
		keys += fmt.Sprintf("[%s]\naws_access_key_id = %[1]s-key\naws_secret_access_key = %s\n", name, testSecret)
	}
	config := roleProfile("own", "source_profile = own") + roleProfile("prod.backup", "source_profile = prod") +
		roleProfile("mfa", "source_profile = prod\nmfa_serial = 1") + roleProfile("unanswered", "source_profile = prod") +
		roleProfile("container", "credential_source = EcsContainer") +
		roleProfile("instance", "credential_source = Ec2InstanceMetadata") +
		roleProfile("chained", "source_profile = instance") + roleProfile("sourceless", "") +
		roleProfile("web", "web_identity_token_file = "+writeFile(t, "token")) +
		"[profile empty]\ndefaults_mode = auto\n"
	const role = "?credentials=role"
	for _, c := range []struct{ variable, parameters, requests, err string }{
		{"AWS_PROFILE=", "", "default-key puts, default-key puts", ""},
		{"AWS_DEFAULT_PROFILE=prod", "", "prod-key puts, prod-key puts", ""},
		{"AWS_PROFILE=own", "", "own-key assumes own, own puts, own puts", ""},
		{"AWS_PROFILE=prod.backup", "", "prod-key assumes prod.backup, prod.backup puts, prod.backup puts", ""},
		{"AWS_PROFILE=web", "", " assumes web, web puts, web puts", ""},
		{"AWS_PROFILE=prod.typo", "", "", `no AWS profile "prod.typo"`},
		{"AWS_DEFAULT_PROFILE=typo", "", "", `no AWS profile "typo"`},
		{"AWS_PROFILE=mfa", "", "", "mfa_serial"},
		{"AWS_PROFILE=unanswered", "", "prod-key assumes unanswered", "role_arn"},
		{"AWS_PROFILE=empty", "", "", "found no S3 credentials"},
		{"AWS_PROFILE=sourceless", "", "", "found no S3 credentials"},
		{"AWS_PROFILE=container", "", "", "its credential_source"},
		{"AWS_PROFILE=instance", "", "", "its credential_source"},
		{"AWS_PROFILE=chained", "", "", "its credential_source"},
		{"AWS_WEB_IDENTITY_TOKEN_FILE=token", "", "default-key puts, default-key puts", ""},
		{"AWS_PROFILE=container", role, "metadata, machine assumes container, container puts, container puts", ""},
		{"AWS_PROFILE=prod", role, "metadata, machine puts, machine puts", ""},
	} {
		t.Run(c.variable+c.parameters, func(t *testing.T) {
			isolate(t)
			mock := mockAWS(t)
			t.Setenv("AWS_CONFIG_FILE", writeFile(t, config))
			t.Setenv("AWS_SHARED_CREDENTIALS_FILE", writeFile(t, keys))
			name, value, _ := strings.Cut(c.variable, "=")
			t.Setenv(name, value)
			if err := putTwice(t, c.parameters); c.err == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.err)
			}
			require.Equal(t, c.requests, strings.Join(mock.requests(), ", "))
		})
	}
}

func TestAFileThatTheSDKWouldSkipIsAnError(t *testing.T) {
	isolate(t)
	mock := mockAWS(t)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE",
		writeFile(t, "[default]\r\naws_access_key_id = admin\r\naws_secret_access_key = a#b;"+testSecret+"\r\n"))
	config := roleProfile("default", "source_profile = default")
	for file, want := range map[string]string{
		writeFile(t, savedOnWindows(config)): "byte-order mark",
		writeFile(t, "\ufeff"+config):        "byte-order mark",
		t.TempDir():                          "reading the AWS profile",
	} {
		t.Setenv("AWS_CONFIG_FILE", file)
		require.ErrorContains(t, putTwice(t, ""), want)
	}
	require.Empty(t, mock.requests())

	t.Setenv("AWS_CONFIG_FILE", writeFile(t, ""))
	keys, err := new(keyProvider).Retrieve()
	require.NoError(t, err)
	require.Equal(t, "a#b;"+testSecret, keys.SecretAccessKey)
}
