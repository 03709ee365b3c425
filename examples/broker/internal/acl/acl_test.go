package acl

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/reload"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

const example = `
globalWhiteRemoteAddresses:
  - 10.10.103.*
accounts:
  - accessKey: billing
    secretKey: 012345678
    whiteRemoteAddress: 10.0.0.1
    admin: false
    defaultTopicPerm: SUB
    topicPerms:
      - salaries=DENY
      - invoices = PUB|SUB
    groupPerms:
      - billing=SUB
  - accessKey: operator
    secretKey: operator-secret
    whiteRemoteAddress:
    admin: true
dataVersion:
  - counter: 1
`

func parse(text string) (*Rules, error) {
	return Parse([]reload.File{{Path: "acl.yml", Content: []byte(text)}})
}

func TestPermissions(t *testing.T) {
	rules, err := parse(example)
	require.NoError(t, err)
	a := rules.accounts["billing"]
	require.NoError(t, a.CheckTopic("orders", Subscribe))
	require.NoError(t, a.CheckTopic("invoices", Publish))
	require.NoError(t, a.CheckTopic("%RETRY%billing", Publish))
	require.NoError(t, a.CheckSharedTopic("traces"))
	require.EqualError(t, a.CheckTopic("orders", Publish),
		`account billing needs the permission PUB for topic "orders"`)
	require.Error(t, a.CheckTopic("salaries", Publish|Subscribe))
	require.Error(t, a.CheckSharedTopic("salaries"))
	require.Error(t, a.CheckTopic("%RETRY%other", Subscribe))
	require.Error(t, a.CheckGroup("other"))
	require.NoError(t, rules.accounts["operator"].CheckGroup("other"))
	require.Equal(t, "operator", rules.AdminCredentials().String())
}

func TestAuthentication(t *testing.T) {
	rules, err := parse(example)
	require.NoError(t, err)
	request := func(key, secret, signed string, fields ...string) *remoting.Command {
		c := (&remoting.Command{Body: []byte("body")}).Set("topic", "T").Set("AccessKey", key).Set("b", "B")
		for _, name := range fields {
			c.Set(name, "x")
		}
		mac := hmac.New(sha1.New, []byte(secret))
		mac.Write([]byte(signed))
		return c.Set("Signature", base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	stranger := netip.MustParseAddr("10.0.0.2")
	for i, c := range []*remoting.Command{
		request("billing", "012345678", "billingBTbody"),
		request("billing", "012345678", "billingxBTbody", "SecurityToken"),
		request("billing", "012345678", "billingBTbody", "SecurityToken"),
		request("billing", "012345678", "billingBTbody", "_UNIQUE_KEY_QUERY"),
	} {
		account, err := rules.Authenticate(c, stranger)
		require.NoError(t, err, i)
		require.Equal(t, "billing", account.String())
	}
	for i, c := range []*remoting.Command{
		{},
		request("billing", "wrong", "billingBTbody"),
		request("billing", "012345678", "billingBT"),
		request("billing", "012345678", "billingBTbody", "queueId"),
		request("unknown", "", "unknownBTbody"),
	} {
		_, err := rules.Authenticate(c, stranger)
		require.Error(t, err, i)
	}
	account, err := rules.Authenticate(&remoting.Command{}, netip.MustParseAddr("::ffff:10.10.103.7"))
	require.NoError(t, err)
	require.True(t, account.IsAdmin())
	account, err = rules.Authenticate(request("billing", "wrong", ""), netip.MustParseAddr("10.0.0.1"))
	require.NoError(t, err)
	require.Error(t, account.CheckTopic("salaries", Subscribe), "an account's white list keeps its permissions")
	_, err = rules.Authenticate(request("operator", "wrong", ""), netip.MustParseAddr("10.0.0.1"))
	require.Error(t, err)
}

func TestAddressPatterns(t *testing.T) {
	for pattern, addresses := range map[string][2]string{ // inside, outside
		"":                           {"", "10.0.0.1"},
		"*":                          {"10.0.0.1 ::1", ""},
		"10.0.0.1":                   {"10.0.0.1", "10.0.0.10 ::1"},
		"10.0.0.1, 10.0.0.3":         {"10.0.0.3", "10.0.0.2"},
		"10.0.0.{1,3}":               {"10.0.0.1 10.0.0.3", "10.0.0.2"},
		"10.0.0.5-20":                {"10.0.0.5 10.0.0.20", "10.0.0.4 10.0.0.21 10.0.1.6"},
		"10.0.1-2.*":                 {"10.0.1.0 10.0.2.255", "10.0.0.255 10.0.3.0"},
		"10.1.*":                     {"10.1.9.9", "10.10.0.0"},
		"2::ac5:78:1-200:*":          {"2::ac5:78:200:ffff", "2::ac5:78:201:0 10.0.0.1"},
		"1050::0005:0600:300c:{1,2}": {"1050::5:600:300c:2", "1050::5:600:300c:3"},
		"fe80:0:*":                   {"fe80::1%eth0", "fe80:1::"},
	} {
		set, err := parseAddresses(pattern)
		require.NoError(t, err)
		for i, list := range addresses {
			for address := range strings.FieldsSeq(list) {
				require.Equal(t, i == 0, set.contain(netip.MustParseAddr(address)), "%s in %s", address, pattern)
			}
		}
	}
	for _, pattern := range []string{
		"host", "10.0.0", "10.*.0.1", "10.0.0.9-1", "10.0.0.1-256", "10.0.0.-1", "10.0.0.{1", "10.0.0.0/8", "10.0.0.1,",
	} {
		_, err := parseAddresses(pattern)
		require.Error(t, err, pattern)
	}
}

func TestMistakesNameTheLineAndNoSecret(t *testing.T) {
	const account = "accounts:\n- accessKey: billing\n  secretKey: hunter2222\n"
	for text, want := range map[string]string{
		"# nothing":                                "found neither",
		"hunter2222":                               "line 1: expected the keys",
		"accounts: hunter2222":                     "line 1: expected a list",
		"accounts:\n- {secretKey:hunter2222}":      "line 2: unknown key",
		"accounts:\n- secretKey: *hunter2222":      "needs quotes",
		"accounts:\n- secretKey: 'hunter2222":      "line 2: found unexpected end",
		"accounts:\n- accessKey: billing":          "line 2: an account needs",
		account + account[len("accounts:\n"):]:     "line 4: there is already an account billing",
		account + "  secretKey: hunter2222":        "line 4: secretKey is set twice",
		account + "  admin: maybe":                 "line 4: expected true or false",
		account + "  defaultTopicPerm: pub":        "line 4: expected DENY, PUB",
		account + "  topicPerms: [orders]":         "line 4: expected NAME=PERMISSION",
		account + "  groupPerms: [a\u200b=DENY]":   "line 4: invalid name",
		account + "  groupPerms:\n  - a*=DENY":     "line 5: invalid name",
		account + "  topicPerms:\n  - a*=DENY":     "line 5: invalid name",
		account + "  whiteRemoteAddress: 10.*.0.1": "line 4: expected addresses",
	} {
		_, err := parse(text)
		require.ErrorContains(t, err, want, text)
		require.ErrorContains(t, err, "acl.yml")
		require.NotContains(t, err.Error(), "hunter")
	}
}

func TestFilesAreFound(t *testing.T) {
	conf := t.TempDir()
	file, dir := filepath.Join(conf, "plain_acl.yml"), filepath.Join(conf, "acl")
	_, err := Read(file, dir)
	require.ErrorContains(t, err, "plain_acl.yml")
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "team"), 0o700))
	inDir := filepath.Join(dir, "team", "a.yaml")
	for i, path := range []string{filepath.Join(dir, "a.yml.old"), inDir, file} {
		require.NoError(t, os.WriteFile(path, nil, 0o600))
		files, _ := Read(file, dir)
		require.Len(t, files, i)
	}
	files, err := Read(inDir, dir)
	require.NoError(t, err)
	require.Len(t, files, 1, "a main file in the directory is read once")
}
