package server

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/internal/serve/overview"
	"github.com/ledgerkv/ledgerkv/secure"
)

// TestPage: the page of a broker has its topics, and how far consumers are.
func TestPage(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	ports := freePorts(t, 2)
	c := startCluster(t, fmt.Sprintf("brokerClusterName=c\nbrokerName=a\nhaListenPort=%d\ndefaultTopicQueueNums=1", ports))
	c.stop(0, 1)
	page := fmt.Sprintf("127.0.0.1:%d", ports+1)
	b, err := Open(t.Context(), c.configs[0], page, logger())
	require.NoError(t, err)
	c.brokers[0] = b
	b.waitMaster(t)

	await := func(table int, row string) {
		t.Helper()
		var found overview.Cluster
		require.Eventually(t, func() bool {
			answer, err := http.Get("http://" + page + "/cluster")
			require.NoError(t, err)
			defer answer.Body.Close()
			found = overview.Cluster{}
			require.NoError(t, json.NewDecoder(answer.Body).Decode(&found))
			return len(found.Tables) == 4 && len(found.Tables[table].Rows) == 1 && fmt.Sprint(found.Tables[table].Rows[0]) == row
		}, patience, 20*time.Millisecond, "expected %s", row)
		require.Equal(t, "c/a", found.Cluster)
		require.Equal(t, "master", found.Groups[1].Leader)
	}
	await(0, "["+b.address+" master 0 master (this broker)]")
	small := c.client()
	send := func() {
		for range 3 {
			_, err := small.Send(ctx, "orders", []byte("hello"), "")
			require.NoError(t, err)
		}
	}
	send()
	await(1, "[orders 1 3]")
	consuming, stop := context.WithCancel(ctx)
	var consumer sync.WaitGroup
	consumer.Go(func() { _ = c.client().Consume(consuming, "billing", "orders", func(message.Message) {}) })
	await(2, "[billing orders 0 0]")
	stop()
	consumer.Wait()
	send()
	await(2, "[billing orders 0 3]")
	await(3, "[orders 0 6 0 6]")

	answer, err := http.Get("http://" + page + "/metrics")
	require.NoError(t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.Contains(t, string(text), "\nledgerkv_")
	require.Subset(t, strings.Split(string(text), "\n"), []string{
		"broker_master 1", "broker_stored_messages_total 6", "broker_lag_messages 3", "broker_lag_complete 1",
		`broker_topic_stored_messages_total{topic="orders"} 6`,
		`broker_group_lag_messages{group="billing",topic="orders"} 3`,
	})
}

// The client ports that serve no data with accounts must still tell the brokers' pages their status.
func TestThePagesOfBrokersWithAccountsShowEachOther(t *testing.T) {
	t.Parallel()
	c := three(t)
	c.stop(0, 3)
	lines, _ := aclSettings(t)
	accounts, err := config.Parse(lines)
	require.NoError(t, err)
	for i, settings := range c.configs {
		settings.ACL = accounts.ACL
		c.brokers[i], err = Open(t.Context(), settings, "127.0.0.1:0", logger())
		require.NoError(t, err)
	}
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		answer, err := http.Get("http://operator:operator-secret@" + c.brokers[0].store.Host().Addr("admin") + "/cluster")
		require.NoError(t, err)
		defer answer.Body.Close()
		var found overview.Cluster
		require.NoError(t, json.NewDecoder(answer.Body).Decode(&found))
		require.Len(t, found.Nodes, 3)
		for _, n := range found.Nodes {
			require.NotZero(t, n.Answered, "%s: %s", n.ID, n.Error)
		}
		for _, p := range found.Problems {
			require.NotEqual(t, overview.SeverityProblem, p.Severity, "%+v", p)
		}
	}, patience, 20*time.Millisecond)
}

func TestWithTLSAndNoAccountsThePageNeedsACertificate(t *testing.T) {
	t.Parallel()
	ca, root, err := secure.NewAuthority("DefaultCluster/a", 24*time.Hour)
	require.NoError(t, err)
	c := parseAlone(t, tlsSettings(t, ca, root, "master", "tls.replication."))
	b, err := Open(t.Context(), c, "127.0.0.1:0", logger())
	require.NoError(t, err)
	defer func() { require.NoError(t, b.Close()) }()
	b.waitMaster(t)
	scrape := func(certificates ...tls.Certificate) (int, string) {
		settings := &tls.Config{InsecureSkipVerify: true, Certificates: certificates}
		client := http.Client{Transport: &http.Transport{TLSClientConfig: settings, DisableKeepAlives: true}}
		answer, err := client.Get("https://" + b.store.Host().Addr("admin") + "/metrics")
		require.NoError(t, err)
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		require.NoError(t, err)
		return answer.StatusCode, string(text)
	}
	status, text := scrape()
	require.Equal(t, http.StatusUnauthorized, status)
	require.NotContains(t, text, "broker_master")

	certificate, err := tls.LoadX509KeyPair(c.TLS.Replication.Cert, c.TLS.Replication.Key)
	require.NoError(t, err)
	status, text = scrape(certificate)
	require.Equal(t, http.StatusOK, status, text)
	require.Contains(t, text, "broker_master 1")
}
