package main

import (
	"reflect"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/secure"
)

// goFields has the field that an embedding program sets in place of each key of config.json. A name that begins with
// none of goTypes is a field of kv.Options. An object whose keys belong to different structs has no field.
var goFields = map[string]string{
	"id":                     "Node",
	"cluster":                "Cluster",
	"cluster_id":             "ClusterID",
	"client":                 "server.PortOptions.Client",
	"peer":                   "Listen",
	"admin":                  "server.PortOptions.Admin",
	"etcd":                   "etcd.PortOptions.Address",
	"etcd_advertise":         "etcd.PortOptions.Advertise",
	"etcd_explicit_auth":     "etcd.PortOptions.ExplicitAuth",
	"etcd_tls12":             "etcd.PortOptions.TLS12",
	"etcd_max_txn_ops":       "etcd.PortOptions.Limits.MaxTxnOps",
	"etcd_max_request_bytes": "etcd.PortOptions.Limits.MaxRequestBytes",
	"peers":                  "Peers",
	"join":                   "Join",
	"seeds":                  "Seeds",
	"voters":                 "Voters",
	"zone":                   "Zone",
	"restarts_in_place":      "NodeOptions.RestartsInPlace",
	"bootstrap_wait":         "BootstrapWait",
	"secret_file":            "secure.Options.SecretFile",
	"replace":                "Replace",
	"rejoin":                 "Rejoin",
	"allow_join":             "AllowJoin",
	"require_auth":           "server.PortOptions.RequireAuth",
	"engine":                 "Engine",
	"groups":                 "Groups",
	"keep_dropped":           "NodeOptions.KeepDropped",
	"timings":                "",
	"limits":                 "",
	"archive":                "Archive",
	"tls":                    "NodeOptions.TLS",
	"admin_access":           "server.PortOptions.AdminAccess",
	"log_level":              "Logger",
	"log_format":             "Logger",
	"slow_request":           "Observe.SlowRequest",
	"audit_log":              "Observe.AuditLog",
	"log_full_keys":          "Observe.FullKeys",

	"peers[].id":     "kv.Peer.ID",
	"peers[].peer":   "kv.Peer.Address",
	"peers[].client": "server.Member.Client",
	"peers[].admin":  "server.Member.Admin",

	"groups[].id":                     "kv.GroupOptions.ID",
	"groups[].name":                   "kv.GroupOptions.Name",
	"groups[].kind":                   "kv.GroupOptions.Store",
	"groups[].segment_size":           "kv.GroupOptions.SegmentSize",
	"groups[].keep_bytes":             "kv.GroupOptions.KeepBytes",
	"groups[].keep_for":               "kv.GroupOptions.KeepFor",
	"groups[].trim_hours":             "kv.GroupOptions.TrimHours",
	"groups[].trim_any_hour_from":     "kv.GroupOptions.TrimAnyHourFrom",
	"groups[].trim_any_age_from":      "kv.GroupOptions.TrimAnyAgeFrom",
	"groups[].snapshot_every_bytes":   "kv.GroupOptions.ImageEveryBytes",
	"groups[].snapshot_every_entries": "kv.GroupOptions.ImageEveryEntries",
	"groups[].keep_history":           "kv.GroupOptions.KeepHistory",
	"groups[].keep_history_bytes":     "kv.GroupOptions.HistoryBytes",

	"timings.tick":      "NodeOptions.TickInterval",
	"timings.heartbeat": "NodeOptions.HeartbeatInterval",
	"timings.election":  "NodeOptions.ElectionTimeout",
	"timings.commit":    "NodeOptions.CommitTimeout",
	"timings.lease":     "Lease",

	"limits.cache_bytes":               "CacheBytes",
	"limits.memory_limit":              "MemoryLimit",
	"limits.memory_budget":             "server.PortOptions.MemoryBudget",
	"limits.snapshot_bytes_per_second": "NodeOptions.ImageBytesPerSecond",
	"limits.scrub_bytes_per_second":    "NodeOptions.ScrubBytesPerSecond",

	"archive.to":               "Archive.Storage",
	"archive.interval":         "Archive.Interval",
	"archive.snapshot_every":   "Archive.SnapshotEvery",
	"archive.keep":             "Archive.Keep",
	"archive.recipients":       "Archive.Encrypt",
	"archive.restore_if_empty": "Archive.RestoreIfEmpty",
	"archive.identity_file":    "Archive.Decrypt",

	"tls.cert":            "secure.Options.Cert",
	"tls.key":             "secure.Options.Key",
	"tls.ca":              "secure.Options.CA",
	"tls.crl":             "secure.Options.CRL",
	"tls.accept_plain":    "secure.Options.AcceptPlain",
	"tls.open_to_clients": "secure.Options.OpenToClients",
}

var goTypes = map[string]reflect.Type{
	"kv.GroupOptions.":    reflect.TypeFor[kv.GroupOptions](),
	"kv.Peer.":            reflect.TypeFor[kv.Peer](),
	"server.PortOptions.": reflect.TypeFor[server.PortOptions](),
	"server.Member.":      reflect.TypeFor[server.Member](),
	"etcd.PortOptions.":   reflect.TypeFor[etcd.PortOptions](),
	"secure.Options.":     reflect.TypeFor[secure.Options](),
}

// goField returns the reference's cell for the Go field of a key. It fails the test if there is no such field.
func (r *configReference) goField(key string) string {
	name, ok := goFields[key]
	require.True(r.t, ok, "add the key %s to goFields", key)
	if name == "" {
		return ""
	}
	owner, path := reflect.TypeFor[kv.Options](), name
	for prefix, other := range goTypes {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			owner, path = other, rest
		}
	}
	for part := range strings.SplitSeq(path, ".") {
		field, ok := owner.FieldByName(part)
		require.True(r.t, ok && field.IsExported(), "the key %s names %s, but %v has no field %s", key, name, owner, part)
		owner = field.Type
	}
	return "`" + name + "`"
}
