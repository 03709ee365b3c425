package config_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
)

// tutorial is the file that users commonly copy, unchanged.
const tutorial = `brokerClusterName = RaftCluster
brokerName=RaftNode00
listenPort=30911
namesrvAddr=127.0.0.1:9876
storePathRootDir=/tmp/rmqstore/node00
storePathCommitLog=/tmp/rmqstore/node00/commitlog
enableDLegerCommitLog=true
dLegerGroup=RaftNode00
dLegerPeers=n0-127.0.0.1:40911;n1-127.0.0.1:40912;n2-127.0.0.1:40913
## must be unique
dLegerSelfId=n0
sendMessageThreadPoolNums=16
`

func TestTheTutorialsFile(t *testing.T) {
	t.Parallel()
	want, err := config.Parse(tutorial)
	require.NoError(t, err)
	require.Equal(t, config.Config{
		Cluster: "RaftCluster", Name: "RaftNode00", Port: 30911, HAPort: 30912, NameServers: []string{"127.0.0.1:9876"},
		Dir:  filepath.FromSlash("/tmp/rmqstore/node00/commitlog"),
		Root: "/tmp/rmqstore/node00", Role: config.Elected, Self: "n0", Rejoin: true, ElectionTimeout: 5 * time.Second,
		Peers: []config.Peer{
			{ID: "n0", Address: "127.0.0.1:40911"},
			{ID: "n1", Address: "127.0.0.1:40912"},
			{ID: "n2", Address: "127.0.0.1:40913"},
		},
		Keep: 72 * time.Hour, DeleteHours: [24]bool{4: true}, AnyHourFrom: 0.75,
		MaxMessageBytes: 4 << 20, AutoCreateTopics: true, TopicQueues: 8,
		Pending: config.Pending{
			Megabytes: 1024, Timers: true, MaxDelay: 72 * time.Hour,
			Timeout: 6 * time.Second, CheckInterval: 30 * time.Second, CheckMax: 15,
		},
		Warnings: []string{
			"line 12: sendMessageThreadPoolNums changes nothing: requests are scheduled by Go's runtime; queues have bounds of their own",
		},
	}, want)
	for name, change := range map[string]func(string) string{
		"a byte-order mark":       func(s string) string { return "\ufeff" + s },
		"Windows line ends":       func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"spaces around =":         func(s string) string { return strings.ReplaceAll(s, "=", " \t= ") },
		"spaces at the end":       func(s string) string { return strings.ReplaceAll(s, "\n", "  \n") },
		"a semicolon at the end":  func(s string) string { return strings.ReplaceAll(s, "\n", ";\n") },
		"colons":                  func(s string) string { return strings.ReplaceAll(s, "=", ": ") },
		"a line that goes on":     func(s string) string { return strings.ReplaceAll(s, "911;", "911;\\\n   ") },
		"no line end at the last": func(s string) string { return strings.TrimSuffix(s, "\n") },
	} {
		got, err := config.Parse(change(tutorial))
		require.NoError(t, err, name)
		if name == "a line that goes on" {
			got.Warnings = want.Warnings // the line numbers differ
		}
		require.Equal(t, want, got, name)
	}
}

func TestMistakesAreNamed(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"enableDLedgerCommitLog=true":               "line 1: there is no key enableDLedgerCommitLog; is enableDLegerCommitLog meant?",
		"\n# x\nlistenport=1":                       "line 3: there is no key listenport; is listenPort meant?",
		"sendMessageThreadPoolNum=16":               "is sendMessageThreadPoolNums meant?",
		"listenPort=many":                           "line 1: listenPort=many: expected a number from 0 to 65535",
		"namesrvAddr=somewhere":                     "expected host:port",
		"enableDLegerCommitLog=yes":                 "expected true or false",
		"enableDLegerCommitLog=true":                `dLegerSelfId is ""; expected one of dLegerPeers`,
		"dLegerPeers=n0":                            `expected id-host:port;…, found "n0"`,
		"dLegerPeers=n0-a:1":                        "dLegerPeers needs enableDLegerCommitLog=true",
		"brokerRole=MASTER":                         "expected ASYNC_MASTER, SYNC_MASTER or SLAVE",
		"brokerRole=SLAVE":                          "needs a brokerId above 0",
		"brokerRole=ASYNC_MASTER\nbrokerId=1":       "line 2: brokerId=1 is for slaves",
		"deleteWhen=04;24":                          "line 1: deleteWhen=04;24: expected hours from 00 to 23, as 04;16, found \"24\"",
		"diskMaxUsedSpaceRatio=0.85":                "expected a number from 0 to 100",
		"flushDiskType=NEVER":                       "expected SYNC_FLUSH or ASYNC_FLUSH",
		"brokerName=a b":                            "expected letters, digits",
		"listenPort=x\nbrokerRole=x\nfileReserved=": "line 2: brokerRole=x",
	} {
		_, err := config.Parse(text)
		require.ErrorContains(t, err, want, text)
	}
}

func TestNamesOfClustersAndBrokersAreKeptAsWritten(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"east@broker-a", "a@b@c", "a|b%c+d#1", "杭州@broker-a", strings.Repeat("a", 255)} {
		c, err := config.Parse("brokerClusterName=" + name + "\nbrokerName=" + name)
		require.NoError(t, err)
		require.Equal(t, name, c.Cluster)
		require.Equal(t, name, c.Name)
	}
}

func TestAmbiguousNamesOfClustersAndBrokersAreRefused(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		"a/b", "a:8", "a;b", "a,{b", `a"b`, `a\\b`, `a\u0001b`, `a\ud800`, "a\u200bb", strings.Repeat("é", 128),
	} {
		for _, key := range []string{"brokerClusterName", "brokerName"} {
			_, err := config.Parse(key + "=" + name)
			require.ErrorContains(t, err, "expected letters, digits", "%s=%q", key, name)
		}
	}
}

func TestOlderSpellingsGetTheWarningOfTodays(t *testing.T) {
	t.Parallel()
	for older, today := range map[string]string{
		"mapedFileSizeCommitLog":    "mappedFileSizeCommitLog",
		"mapedFileSizeConsumeQueue": "mappedFileSizeConsumeQueue",
		"memTableFlushInterval":     "memTableFlushIntervalMs",
		"serverLoadBalancerEnabled": "serverLoadBalancerEnable",
		// RocketMQ prints its configuration with the names of its fields.
		"isBrokerContainer":      "inBrokerContainer",
		"isInBrokerContainer":    "inBrokerContainer",
		"isEnableBatchPush":      "enableBatchPush",
		"isScanAvailableNameSrv": "scanAvailableNameSrv",
	} {
		want, err := config.Parse(today + "=1")
		require.NoError(t, err)
		want.Warnings[0] = strings.Replace(want.Warnings[0], today, older, 1)
		got, err := config.Parse(older + "=1")
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestMisspelledKeysForDurabilityOrAccessAreRefused(t *testing.T) {
	t.Parallel()
	for _, key := range []string{
		"flushDiskTyp", "brokerRol", "inSyncReplica", "storePathComitLog", "aclEnabled", "authenticationEnable",
	} {
		_, err := config.Parse(key + "=1")
		require.ErrorContains(t, err, "there is no key "+key)
	}
}

func TestRetention(t *testing.T) {
	t.Parallel()
	c, err := config.Parse("fileReservedTime=24\ndeleteWhen=04;16;\ndiskMaxUsedSpaceRatio=99\ndiskSpaceCleanForciblyRatio=80")
	require.NoError(t, err)
	require.Equal(t, 24*time.Hour, c.Keep)
	require.Equal(t, [24]bool{4: true, 16: true}, c.DeleteHours)
	require.Equal(t, 0.95, c.AnyHourFrom)
	require.Len(t, c.Warnings, 1)
	require.Contains(t, c.Warnings[0], "only cleanFileForciblyEnable=true")
}

func TestMessagesAreRemovedBeforeTheyExpireOnlyIfTheFileSaysSo(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]float64{
		"": 0, "diskSpaceCleanForciblyRatio=80": 0, "cleanFileForciblyEnable=false": 0, "cleanFileForciblyEnable=true": 0.85,
		"diskSpaceCleanForciblyRatio=80\ncleanFileForciblyEnable=true": 0.8,
	} {
		c, err := config.Parse(text)
		require.NoError(t, err)
		require.Equal(t, want, c.AnyAgeFrom, text)
	}
}

func TestOlderKinds(t *testing.T) {
	t.Parallel()
	master, err := config.Parse("brokerName=a\nbrokerId=0\ndeleteWhen=04\nfileReservedTime=48\n" +
		"brokerRole=SYNC_MASTER\nflushDiskType=ASYNC_FLUSH\nlistenPort=10911\nfromTheFuture=1")
	require.NoError(t, err)
	require.Equal(t, config.Master, master.Role)
	require.True(t, master.Synchronous)
	require.Equal(t, 48*time.Hour, master.Keep)
	require.Equal(t, 10912, master.HAPort)
	require.Equal(t, []string{
		"line 6: flushDiskType changes nothing: each message is flushed before it is acknowledged; many share a flush",
		"line 8: fromTheFuture changes nothing: RocketMQ 4.9 and 5.3 have no such key",
	}, master.Warnings)
	slave, err := config.Parse("brokerName=a\nbrokerRole=SLAVE\nbrokerId=1\nhaMasterAddress=127.0.0.1:10912")
	require.NoError(t, err)
	require.Equal(t, config.Slave, slave.Role)
	require.EqualValues(t, 1, slave.ID)
	require.Equal(t, "127.0.0.1:10912", slave.HAMaster)
}

func TestATrailingSlashIsNotPartOfTheDirectorysName(t *testing.T) {
	t.Parallel()
	c, err := config.Parse(strings.Replace(tutorial, "/commitlog\n", "/commitlog/\n", 1))
	require.NoError(t, err)
	require.Equal(t, "/tmp/rmqstore/node00/commitlog", filepath.ToSlash(c.Dir))
}

func TestTheElectionTimeout(t *testing.T) {
	c, err := config.Parse("dLegerElectionTimeoutMillis=8000")
	require.NoError(t, err)
	require.Equal(t, 8*time.Second, c.ElectionTimeout)
	_, err = config.Parse("dLegerElectionTimeoutMillis=499")
	require.ErrorContains(t, err, "from 500 to 60000")
}
