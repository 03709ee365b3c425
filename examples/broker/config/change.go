package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// changeable are the keys that can change while a broker runs.
var changeable = []string{
	"autoCreateSubscriptionGroup", "autoCreateTopicEnable", "brokerPermission", "defaultTopicQueueNums",
	"maxMessageSize",
}

// The bits of brokerPermission.
const (
	permWrite = 2
	permRead  = 4
)

func takePermission(f *file, v string) error {
	perm := 0
	if err := takeInt(&perm, v, 0, 7); err != nil {
		return err
	}
	f.config.NoRead, f.config.NoWrite = perm&permRead == 0, perm&permWrite == 0
	return nil
}

// ParseChanges parses the properties that an operator wants to change in a running broker. It fails
// if a key cannot change at run time, or if a value is invalid. Values may be empty.
// clearOverride=KEY means KEY=, which mqadmin refuses to send for brokerPermission.
func ParseChanges(text string) (map[string]string, error) {
	changes, scratch := map[string]string{}, file{config: &Config{}}
	properties, err := parse(text)
	if err != nil {
		return nil, err
	}
	for _, p := range properties {
		if p.key == "clearOverride" {
			p.key = p.value
			p.value = ""
		}
		if !slices.Contains(changeable, p.key) {
			return nil, fmt.Errorf("%.80q cannot change while the broker runs; only these keys can: %s",
				p.key, strings.Join(changeable, ", "))
		}
		changes[p.key] = p.value
		if p.value == "" {
			continue
		}
		if err := keys[p.key](&scratch, p.value); err != nil {
			return nil, fmt.Errorf("%s=%.40q: %w", p.key, p.value, err)
		}
	}
	return changes, nil
}

// With returns the configuration with changes from ParseChanges. It skips those that ParseChanges
// would refuse, which a newer broker may have stored.
func (c Config) With(changes map[string]string) Config {
	for key, value := range changes {
		if changed := c; slices.Contains(changeable, key) && keys[key](&file{config: &changed}, value) == nil {
			c = changed
		}
	}
	return c
}

// Properties returns the settings that RocketMQ's tools show, in the format of a file. It contains
// no secrets.
func (c Config) Properties() string {
	perm, role := permRead|permWrite, "ASYNC_MASTER"
	if c.NoRead {
		perm -= permRead
	}
	if c.NoWrite {
		perm -= permWrite
	}
	if c.ID != 0 {
		role = "SLAVE"
	} else if c.Synchronous || c.Role == Elected {
		role = "SYNC_MASTER"
	}
	var hours, peers []string
	for hour, deletes := range c.DeleteHours {
		if deletes {
			hours = append(hours, fmt.Sprintf("%02d", hour))
		}
	}
	for _, p := range c.Peers {
		peers = append(peers, p.ID+"-"+p.Address)
	}
	all := map[string]any{
		"brokerClusterName": c.Cluster, "brokerName": c.Name, "brokerId": c.ID, "brokerRole": role,
		"brokerIP1": c.Host, "listenPort": c.Port, "haListenPort": c.HAPort, "masterAddress": c.MasterAddress,
		"namesrvAddr": strings.Join(c.NameServers, ";"), "storePathRootDir": c.Root, "storePathCommitLog": c.Dir,
		"enableDLegerCommitLog": c.Role == Elected, "dLegerSelfId": c.Self, "dLegerPeers": strings.Join(peers, ";"),
		"flushDiskType": "SYNC_FLUSH", "fileReservedTime": int(c.Keep.Hours()), "deleteWhen": strings.Join(hours, ";"),
		"brokerPermission": perm, "maxMessageSize": c.MaxMessageBytes,
		"autoCreateTopicEnable": c.AutoCreateTopics, "defaultTopicQueueNums": c.TopicQueues,
		"autoCreateSubscriptionGroup":    !c.NoAutoCreateGroups,
		"notifyConsumerIdsChangedEnable": !c.NoConsumerNotifications,
		"aclEnable":                      c.ACL.Enabled, "enablePropertyFilter": c.PropertyFilter,
		"storeReplyMessageEnable": !c.DiscardReplies,
		"maxPendingMegabytes":     c.Pending.Megabytes, "rejectTransactionMessage": c.Pending.RejectTransactions,
		"timerWheelEnable": c.Pending.Timers, "timerMaxDelaySec": int64(c.Pending.MaxDelay.Seconds()),
		"transactionTimeOut": c.Pending.Timeout.Milliseconds(), "transactionCheckMax": c.Pending.CheckMax,
		"transactionCheckInterval": c.Pending.CheckInterval.Milliseconds(),
		"messageDelayLevel":        "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h",
	}
	if c.Role == Elected {
		all["dLegerElectionTimeoutMillis"] = c.ElectionTimeout.Milliseconds()
	}
	for key, k := range fixedKeys() {
		if len(k.values) == 1 {
			all[key] = k.values[0]
		}
	}
	if c.DelayLevels != nil {
		var levels []string
		for _, d := range c.DelayLevels {
			levels = append(levels, fmt.Sprintf("%ds", d/time.Second))
		}
		all["messageDelayLevel"] = strings.Join(levels, " ")
	}
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(&text, "%s=%s\n", key, strings.ReplaceAll(fmt.Sprint(all[key]), `\`, `\\`))
	}
	return text.String()
}
