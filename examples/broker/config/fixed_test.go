package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const fiveElected = "enableDLegerCommitLog=true\ndLegerSelfId=a\ndLegerPeers=a-h:1;b-h:2;c-h:3;d-h:4;e-h:5\n"

// requireIgnored checks that adding a setting to a file only adds a warning.
func requireIgnored(t *testing.T, file, key, value, reason string) {
	t.Helper()
	want, err := Parse(file)
	require.NoError(t, err)
	got, err := Parse(file + key + "=" + value)
	require.NoError(t, err)
	require.Contains(t, strings.Join(got.Warnings, "\n"), key+" changes nothing: "+reason)
	got.Warnings = want.Warnings
	require.Equal(t, want, got, key)
}

func TestHarmlessSettingsOnlyWarn(t *testing.T) {
	t.Parallel()
	harmless := fixedKeys()
	for _, key := range []string{
		"authenticationEnabled", "authorizationEnabled", "enableControllerMode",
		"inSyncReplicas", "minInSyncReplicas", "messageStorePlugIn",
	} {
		delete(harmless, key)
	}
	for key, k := range harmless {
		requireIgnored(t, "", key, "other", k.reason)
	}
	for _, key := range lenientKeys {
		requireIgnored(t, "", key, "-1", "expected")
	}
	requireIgnored(t, "", "traceOn", "false", "messages always carry")
	requireIgnored(t, "autoCreateTopicEnable=false\n", "traceTopicEnable", "true", "with autoCreateTopicEnable")
	requireIgnored(t, fiveElected, "inSyncReplicas", "3", "")
	requireIgnored(t, fiveElected, "enableControllerMode", "true", "")
	for _, key := range []string{"aclEnable", "autoCreateSubscriptionGroup", "brokerPermission", "useTLS"} {
		_, err := Parse(key + "=-1")
		require.ErrorContains(t, err, "expected", "%s controls access", key)
	}
}

func TestSettingsThatCannotBeHonoredAreRefused(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"authenticationEnabled=true", "authenticationEnabled = TRUE;",
		"authorizationEnabled=false\nauthorizationEnabled=true", "enableControllerMode=true",
		"inSyncReplicas=3", "minInSyncReplicas=all", fiveElected + "inSyncReplicas=4",
		"messageStorePlugIn=TieredMessageStore",
	} {
		_, err := Parse(text)
		require.ErrorContains(t, err, "is not supported", text)
	}
	_, err := Parse("inSyncReplicas=3\n\nauthorizationEnabled=true\naclenable=true")
	require.ErrorContains(t, err, "line 1: inSyncReplicas=3 is not supported; expected 1 or 2: ")
	require.ErrorContains(t, err, "line 3: authorizationEnabled=true is not supported; expected false: ")
	require.ErrorContains(t, err, "line 4: there is no key aclenable; is aclEnable meant?")
}

func TestDefaultsAndTuningAreAccepted(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"aclEnable=False", "aclEnable=", "aclEnable=true\naclEnable=false", "brokerPermission=6",
		"messageDelayLevel=1s  5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h ",
		"autoCreateSubscriptionGroup=true", "traceTopicEnable=true", "sendMessageThreadPoolNums=64",
		"mappedFileSizeCommitLog=1024", "rejectTransactionMessage=true", "slaveReadEnable=true",
	} {
		_, err := Parse(text)
		require.NoError(t, err, text)
	}
}

func TestEveryKeyHasOneTreatment(t *testing.T) {
	t.Parallel()
	others := ignored()
	for key, k := range fixedKeys() {
		require.NotContains(t, others, key)
		require.NotContains(t, keys, key)
		require.NotEmpty(t, k.reason, key)
	}
	for key := range keys {
		require.NotContains(t, others, key)
	}
}

func TestRejoinIsTheDefaultWhereItIsPossible(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("n", maxRejoinName+1)
	for text, want := range map[string]bool{
		"dLegerSelfId=n0\ndLegerPeers=n0-a:1;n1-b:1":                     true,
		"dLegerSelfId=n0\ndLegerPeers=n0-a:1;n1-b:1\ndLegerRejoin=false": false,
		"dLegerSelfId=n0\ndLegerPeers=n0-a:1":                            false,
		"dLegerSelfId=" + long + "\ndLegerPeers=n0-a:1;" + long + "-b:1": false,
	} {
		c, err := Parse("enableDLegerCommitLog=true\n" + text)
		require.NoError(t, err)
		require.Equal(t, want, c.Rejoin, text)
	}
}
