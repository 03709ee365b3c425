package archiver

import (
	"context"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// This file has the files through which nodes learn of each other (docs/internals/format/backups.md, "Members").

const (
	membersDir   = "members"
	questionFile = membersDir + "/question"
	claimPrefix  = membersDir + "/claim-"
	// recordVersion is the format of all files in membersDir.
	recordVersion = 1
	// recordTimeout limits a request for one of them. They are small, and others wait for them.
	recordTimeout = 10 * time.Second
)

// record is what a node says about itself and its cluster.
type record struct {
	Version int              `json:"version"`
	Node    node.NodeID      `json:"node"`
	Time    time.Time        `json:"time"`
	Members []witness.Member `json:"members"`
	Index   node.Index       `json:"index"`
	Secrets []string         `json:"secrets,omitempty"`
	// Poll is how often the node looks for a question. Without Listens, that holds only while its cluster is busy.
	Poll    time.Duration `json:"poll"`
	Listens bool          `json:"listens,omitempty"`
	// Closed means that the node has stopped, and the archive has all that it knew to be committed.
	Closed bool `json:"closed,omitempty"`
	// Last has the end of each log when the node last closed in that way.
	Last map[node.GroupID]node.Index `json:"last,omitempty"`
	// Unarchived means that the node has never seen a backup of its cluster.
	Unarchived bool `json:"unarchived,omitempty"`
}

// claim announces an automatic restore.
type claim struct {
	Version int `json:"version"`
	// Ancestors are the clusters that the restore replaces.
	Ancestors []string `json:"ancestors"`
	// Presumed means that those had not stopped cleanly, and were only silent.
	Presumed bool `json:"presumed,omitempty"`
	// Ends has the last archived entry of each restored group. Damaged are those whose newest snapshot was unusable.
	Ends    map[node.GroupID]node.Index `json:"ends,omitempty"`
	Damaged []node.GroupID              `json:"damaged,omitempty"`
	// Nodes is Inquiry.SpreadOver. With Ends, it tells any node which groups were postponed.
	Nodes int `json:"nodes,omitempty"`
	// Withdrawn means that no cluster has come of the claim, and Yielded that the owner has turned out to be alive.
	Withdrawn bool `json:"withdrawn,omitempty"`
	Yielded   bool `json:"yielded,omitempty"`
}

// question asks the owner for a sign of life. Only a change of Time counts, because clocks differ.
type question struct {
	Version int       `json:"version"`
	Time    time.Time `json:"time"`
}

// clusterKey names a cluster's subdirectories.
type clusterKey struct {
	id       string
	timeline uint64
}

func keyOf(n *instance.Node) (k clusterKey) {
	if lineage := n.Lineage(); len(lineage) > 0 {
		k = clusterKey{lineage[0], uint64(n.Timeline())}
	}
	return k
}

func (k clusterKey) in(dir string) string { return fmt.Sprintf("%s/%s-%d", dir, k.id, k.timeline) }

func (k clusterKey) fileOf(dir string, id node.NodeID) string {
	return fmt.Sprintf("%s/%x", k.in(dir), string(id))
}

func (k clusterKey) recordName(id node.NodeID) string { return k.fileOf(membersDir, id) }

func claimName(timeline uint64) string { return claimPrefix + strconv.FormatUint(timeline, 10) }

// parseName returns the cluster in whose subdirectory a file is, or the timeline of a claim with an empty ID.
func parseName(name string) (k clusterKey, ok bool) {
	dir, rest, _ := strings.Cut(name, "/")
	base, file, nested := strings.Cut(rest, "/")
	id, number, _ := strings.Cut(base, "-")
	timeline, err := strconv.ParseUint(number, 10, 64)
	if !nested {
		return clusterKey{timeline: timeline}, err == nil && strings.HasPrefix(name, claimPrefix)
	}
	temporary := dir != interimDir && strings.Contains(file, ".")
	return clusterKey{id, timeline}, err == nil && !temporary
}

func putJSON(ctx context.Context, storage archive.Storage, name string, content any) error {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	data, err := json.Marshal(content)
	if err == nil {
		err = storage.Put(ctx, name, data)
	}
	if err != nil {
		return fmt.Errorf("archive: writing %s: %w", name, err)
	}
	return nil
}

var errUnreadable = errors.New("it is damaged, or from a newer release; remove it")

// getJSON reads a file of membersDir. It returns the zero value if there is none.
func getJSON[T any](ctx context.Context, storage archive.Storage, name string) (content T, err error) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	var head struct{ Version int }
	switch data, getErr := storage.Get(ctx, name); {
	case errors.Is(getErr, fs.ErrNotExist):
	case getErr != nil:
		err = getErr
	case json.Unmarshal(data, &head) != nil, head.Version != recordVersion, json.Unmarshal(data, &content) != nil:
		err = errUnreadable
	}
	if err != nil {
		err = fmt.Errorf("archive: reading %s: %w", name, err)
	}
	return content, err
}

// secretsOf returns the fingerprints of a node's secrets. They reveal nothing new, as every handshake shows them.
func secretsOf(id *secure.Identity) (fingerprints []string) {
	if id == nil {
		return nil
	}
	roots := id.ClientConfig().RootCAs
	if roots == nil {
		return nil
	}
	//lint:ignore SA1019 It omits only the system's authorities.
	for _, raw := range roots.Subjects() {
		var subject pkix.RDNSequence
		if _, err := asn1.Unmarshal(raw, &subject); err != nil {
			continue
		}
		var name pkix.Name
		name.FillFromRDNSequence(&subject)
		if fingerprint, ok := strings.CutPrefix(name.CommonName, "ledgerkv secret "); ok {
			fingerprints = append(fingerprints, fingerprint)
		}
	}
	slices.Sort(fingerprints)
	return fingerprints
}
