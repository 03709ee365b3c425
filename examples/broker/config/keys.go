package config

import (
	_ "embed"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxRejoinName is the longest dLegerSelfId that leaves room for the suffix of a node that rejoins.
const maxRejoinName = 55

// file is the state of parsing a configuration file.
type file struct {
	config *Config
	// lines and values have the last line of each key, and its value there.
	lines   map[string]int
	values  map[string]string
	fixed   map[string]fixedKey
	elected bool
	// forcibly is cleanFileForciblyEnable.
	forcibly bool
	// log is storePathCommitLog.
	log    string
	faults []error
}

// keys has a parser for each supported key. A parser stores the value, or returns an error that
// says what it expects.
var keys = map[string]func(f *file, value string) error{
	"brokerClusterName": func(f *file, v string) error { return takeRouteName(&f.config.Cluster, v) },
	"brokerName":        func(f *file, v string) error { return takeRouteName(&f.config.Name, v) },
	"brokerIP1":         func(f *file, v string) error { f.config.Host = v; return nil },
	"bindAddress":       func(f *file, v string) error { f.config.Bind = v; return nil },
	"listenPort":        func(f *file, v string) error { return takeInt(&f.config.Port, v, 0, 65535) },
	"haListenPort":      func(f *file, v string) error { return takeInt(&f.config.HAPort, v, 1, 65535) },
	"masterAddress":     func(f *file, v string) error { return takeAddress(&f.config.MasterAddress, v) },
	"haMasterAddress": func(f *file, v string) error {
		f.warn("haMasterAddress", "a slave asks the name servers for its master")
		return takeAddress(&f.config.HAMaster, v)
	},
	"notifyConsumerIdsChangedEnable": func(f *file, v string) error {
		return takeNot(&f.config.NoConsumerNotifications, v)
	},
	"listenVIPPort": func(f *file, v string) error {
		listen := true
		err := takeBool(&listen, v)
		f.config.NoVIPPort = !listen
		return err
	},
	"messageDelayLevel": takeDelayLevels,
	"storeReplyMessageEnable": func(f *file, v string) error {
		store := true
		err := takeBool(&store, v)
		f.config.DiscardReplies = !store
		return err
	},
	"namesrvAddr": func(f *file, v string) (err error) {
		f.config.NameServers, err = ParseNameServers(v)
		return err
	},
	"storePathDLedgerCommitLog": func(f *file, v string) error {
		f.warn("storePathDLedgerCommitLog", "all data is in storePathCommitLog")
		f.config.DLedgerDir = v
		return nil
	},
	"storePathRootDir":      func(f *file, v string) error { f.config.Root = v; return nil },
	"storePathCommitLog":    func(f *file, v string) error { f.log = v; return nil },
	"enableDLegerCommitLog": func(f *file, v string) error { return takeBool(&f.elected, v) },
	"dLegerGroup":           func(f *file, v string) error { return nil }, // the broker's name serves this purpose
	"dLegerSelfId":          func(f *file, v string) error { return takeNodeID(&f.config.Self, v) },
	"dLegerRejoin":          func(f *file, v string) error { return takeBool(&f.config.Rejoin, v) },
	"dLegerPeers":           takePeers,
	"brokerPermission":      takePermission,
	"brokerRole":            takeRole,
	"dLegerElectionTimeoutMillis": func(f *file, v string) error {
		millis := 0
		err := takeInt(&millis, v, 500, 60_000)
		f.config.ElectionTimeout = time.Duration(millis) * time.Millisecond
		return err
	},
	"brokerId": func(f *file, v string) (err error) {
		f.config.ID, err = strconv.ParseInt(v, 10, 64)
		return err
	},
	"flushDiskType": func(f *file, v string) error {
		if v == "ASYNC_FLUSH" {
			f.warn("flushDiskType", "each message is flushed before it is acknowledged; many share a flush")
		} else if v != "SYNC_FLUSH" {
			return errors.New("expected SYNC_FLUSH or ASYNC_FLUSH")
		}
		return nil
	},
	"fileReservedTime": func(f *file, v string) error {
		hours := 0
		err := takeInt(&hours, v, 1, 1<<20)
		f.config.Keep = time.Duration(hours) * time.Hour
		return err
	},
	"maxPendingMegabytes": func(f *file, v string) error { return takeInt(&f.config.Pending.Megabytes, v, 1, 1<<20) },
	"timerWheelEnable":    func(f *file, v string) error { return takeBool(&f.config.Pending.Timers, v) },
	"transactionCheckMax": func(f *file, v string) error { return takeInt(&f.config.Pending.CheckMax, v, 1, 1<<31-1) },
	"rejectTransactionMessage": func(f *file, v string) error {
		return takeBool(&f.config.Pending.RejectTransactions, v)
	},
	"timerMaxDelaySec": func(f *file, v string) error {
		return takeDuration(&f.config.Pending.MaxDelay, v, 1, time.Second)
	},
	"transactionTimeOut": func(f *file, v string) error {
		return takeDuration(&f.config.Pending.Timeout, v, 0, time.Millisecond)
	},
	"transactionCheckInterval": func(f *file, v string) error {
		return takeDuration(&f.config.Pending.CheckInterval, v, 1, time.Millisecond)
	},
	"deleteWhen":                  takeHours,
	"diskMaxUsedSpaceRatio":       func(f *file, v string) error { return takePercent(&f.config.AnyHourFrom, v, 10, 95) },
	"diskSpaceCleanForciblyRatio": func(f *file, v string) error { return takePercent(&f.config.AnyAgeFrom, v, 30, 85) },
	"cleanFileForciblyEnable":     func(f *file, v string) error { return takeBool(&f.forcibly, v) },
	"maxMessageSize":              func(f *file, v string) error { return takeInt(&f.config.MaxMessageBytes, v, 1, 15<<20) },
	"defaultTopicQueueNums":       func(f *file, v string) error { return takeInt(&f.config.TopicQueues, v, 1, 1024) },
	"autoCreateSubscriptionGroup": func(f *file, v string) error { return takeNot(&f.config.NoAutoCreateGroups, v) },
	"enablePropertyFilter":        func(f *file, v string) error { return takeBool(&f.config.PropertyFilter, v) },
	"autoCreateTopicEnable":       func(f *file, v string) error { return takeBool(&f.config.AutoCreateTopics, v) },
}

// lenientKeys are the keys whose invalid values are ignored with a warning. Files of older brokers
// can have any value for them, and they affect neither access control nor durability.
var lenientKeys = []string{
	"enablePropertyFilter", "messageDelayLevel", "notifyConsumerIdsChangedEnable", "rejectTransactionMessage",
	"storeReplyMessageEnable", "timerMaxDelaySec", "timerWheelEnable", "transactionCheckInterval",
	"transactionCheckMax", "transactionTimeOut",
}

// ignoredText lists the official broker's other keys, grouped under the reason why they are ignored.
// It has the spellings of all releases from 4.0 to 5.3, because an unlisted one would be refused as a typo.
//
//go:embed ignored.txt
var ignoredText string

// ignored returns the reason for each ignored key.
func ignored() map[string]string {
	all, reason := map[string]string{}, ""
	for line := range strings.Lines(ignoredText) {
		if after, ok := strings.CutPrefix(line, "# "); ok {
			reason = strings.TrimSpace(after)
			continue
		}
		for _, key := range strings.Fields(line) {
			all[key] = reason
		}
	}
	return all
}

func (f *file) take(p property) {
	if before, ok := f.lines[p.key]; ok {
		f.config.Warnings = append(f.config.Warnings,
			fmt.Sprintf("line %d: %s is also set on line %d; the later value is used", p.line, p.key, before))
	}
	value := strings.TrimSpace(strings.TrimRight(p.value, "; \t"))
	f.lines[p.key], f.values[p.key] = p.line, value
	if _, ok := f.fixed[p.key]; ok || isSecurityKey(p.key) {
		return // see checkFixed and completeSecurity
	}
	if take, ok := keys[p.key]; ok {
		if value == "" {
			return // as if the line were not there
		}
		before := *f.config
		if err := take(f, value); err != nil && slices.Contains(lenientKeys, p.key) {
			*f.config = before
			f.warn(p.key, err.Error())
		} else if err != nil {
			f.faults = append(f.faults, fmt.Errorf("line %d: %s=%s: %w", p.line, p.key, value, err))
		}
		return
	}
	others := ignored()
	if reason, ok := others[p.key]; ok {
		f.warn(p.key, reason)
		return
	}
	for key, k := range f.fixed {
		others[key] = k.reason
	}
	if near, distance := nearest(p.key, others); distance <= max(2, len(p.key)/4) {
		f.faults = append(f.faults, fmt.Errorf("line %d: there is no key %s; is %s meant?", p.line, p.key, near))
		return
	}
	f.warn(p.key, "RocketMQ 4.9 and 5.3 have no such key")
}

func (f *file) warn(key, reason string) {
	f.config.Warnings = append(f.config.Warnings,
		fmt.Sprintf("line %d: %s changes nothing: %s", f.lines[key], key, reason))
}

// complete derives the settings that depend on several keys, and validates their combination.
func (f *file) complete() {
	c := f.config
	fault := func(format string, args ...any) { f.faults = append(f.faults, fmt.Errorf(format, args...)) }
	c.Dir = filepath.Clean(f.log)
	if f.log == "" {
		c.Dir = filepath.Join(c.Root, "commitlog")
	}
	if !f.forcibly { // RocketMQ's default is true, which lets any program that fills the disk delete unread messages.
		c.AnyAgeFrom = 0
		if _, given := f.lines["diskSpaceCleanForciblyRatio"]; given {
			f.warn("diskSpaceCleanForciblyRatio", "only cleanFileForciblyEnable=true removes messages before they expire")
		}
	}
	if c.HAPort == 0 {
		c.HAPort = c.Port + 1
	}
	if f.elected {
		if _, given := f.lines["brokerRole"]; given && !c.Synchronous {
			f.warn("brokerRole", "the brokers of dLegerPeers elect their master, and a majority has each message")
		}
		c.Role = Elected
		if f.values["dLegerRejoin"] == "" {
			c.Rejoin = len(c.Peers) > 1 && len(c.Self) <= maxRejoinName
		}
		if !slices.ContainsFunc(c.Peers, func(p Peer) bool { return p.ID == c.Self }) {
			fault("dLegerSelfId is %q; expected one of dLegerPeers, which names %v", c.Self, c.Peers)
		}
		return
	}
	if len(c.Peers) > 0 {
		fault("line %d: dLegerPeers needs enableDLegerCommitLog=true", f.lines["dLegerPeers"])
	}
	if c.Role == Slave && c.ID <= 0 {
		fault("brokerRole=SLAVE needs a brokerId above 0, unique to each slave")
	}
	if c.Role == Master && c.ID != 0 {
		fault("line %d: brokerId=%d is for slaves; a master has 0. To make a master of a slave that has data, "+
			"keep brokerRole=SLAVE and run: broker promote -c FILE", f.lines["brokerId"], c.ID)
	}
}

// takeHours reads deleteWhen: hours of the day, separated by semicolons.
func takeHours(f *file, v string) error {
	f.config.DeleteHours = [24]bool{}
	for part := range listed(v) {
		hour := 0
		if err := takeInt(&hour, part, 0, 23); err != nil {
			return fmt.Errorf("expected hours from 00 to 23, as 04;16, found %q", part)
		}
		f.config.DeleteHours[hour] = true
	}
	return nil
}

func takeRole(f *file, v string) error {
	switch v {
	case "ASYNC_MASTER", "SYNC_MASTER":
		f.config.Role, f.config.Synchronous = Master, v == "SYNC_MASTER"
	case "SLAVE":
		f.config.Role = Slave
	default:
		return errors.New("expected ASYNC_MASTER, SYNC_MASTER or SLAVE")
	}
	return nil
}

func takePeers(f *file, v string) error {
	for entry := range listed(v) {
		id, address, _ := strings.Cut(entry, "-")
		if err := takeAddress(&address, address); err != nil || id == "" {
			return fmt.Errorf("expected id-host:port;…, found %q", entry)
		}
		f.config.Peers = append(f.config.Peers, Peer{id, address})
	}
	return nil
}
