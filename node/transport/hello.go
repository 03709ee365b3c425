package transport

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
)

// ProtocolVersion is the lowest supported version of the peer protocol, which covers the handshake
// and the frames after it. It is that of the previous release. A node can announce higher versions in
// Hello.Protocol.
const ProtocolVersion = 13

const (
	// upgradeStep ends the refusal of a node that has no protocol version in common with this one.
	upgradeStep = "a node runs beside the previous release only; stop all nodes, then upgrade them"
	// olderNodeStep takes its place if that node is the older one.
	olderNodeStep = upgradeStep + ", or upgrade one release at a time, through 0.12"
)

// Range is a range of protocol or entry format versions, from Min to Max, inclusive.
type Range struct {
	Min, Max uint32
}

func (r Range) String() string {
	if r.Min == r.Max {
		return fmt.Sprint(r.Min)
	}
	return fmt.Sprintf("%d to %d", r.Min, r.Max)
}

// overlaps reports whether there is a version in both ranges.
func (r Range) overlaps(other Range) bool {
	return max(r.Min, other.Min) <= min(r.Max, other.Max)
}

// Hello is the handshake message with which a node identifies itself when a connection begins.
type Hello struct {
	// Protocol is the range of peer protocol versions that the node supports. If the range is zero,
	// Transport.Start sets both Min and Max to ProtocolVersion.
	Protocol Range
	// Format is the range of entry formats that the node can read.
	Format Range
	// Cluster is the hash of ClusterName. Cluster and ClusterName are the same on every node of a cluster.
	// ClusterName has 1 to 255 bytes, and is used in error messages.
	Cluster     [16]byte
	ClusterName string
	// Node is the node's ID. Directory is the UUID of its data directory. If a known ID comes with a
	// different UUID, then either another node uses that ID or the node's disk was wiped.
	Node      raft.NodeID
	Directory [16]byte
	// To is the recipient of the hello. Class is the class of the frames that the connection
	// carries.
	To    raft.NodeID
	Class Class
	// Address is the node's advertised peer address. It has at most 255 bytes, and may be empty.
	Address string
	// Client is the node's advertised client address. It has at most 255 bytes, and may be empty.
	Client string
	// Newcomer is true if the node has a new directory and was started as an initial member of a
	// new cluster.
	Newcomer bool
	// Timeline is the Raft term in which the cluster began after its latest node.Restore or
	// kv.Recover. Timeline is 0 if the cluster was never restored or recovered. Blank is true if
	// the node is joining a cluster and has received no data yet. Such a node adopts its peer's
	// Timeline.
	Timeline raft.Term
	Blank    bool
	// Adopted is true if the node got its Timeline from a peer, and was not restored or recovered
	// itself.
	Adopted bool
	// Process is a random number that identifies the node's process. PeerMark is the latest [Mark]
	// that the node has received from the recipient of this hello.
	Process  uint64
	PeerMark Mark
	// Identity describes the node's cluster, in at most 1,024 bytes. The first 16 are the cluster's random
	// ID, or zeros. The transport does not interpret the rest.
	Identity string
	// At is the address that was dialed. At is not sent to the peer. For an outgoing connection, the
	// transports of [NewTCP] and [Network] set At in the hello that Handler.Admit receives.
	At string
	// Hosts are IP addresses of the node's machine, separated by spaces. The first is the one from which the node
	// has dialed. The transport of [NewTCP] sets Hosts on the connections that it dials.
	Hosts string
	// Unconfirmed is true if Address is only a guess: the node has a wildcard host, its connection came through
	// a proxy or NAT, and none of its addresses has led back to it yet. The receiving transport sets Unconfirmed.
	Unconfirmed bool
}

// Mark identifies a point in the history of a node's directory. Nodes exchange marks to detect a
// directory that was reset to an earlier copy. The transport does not interpret marks.
type Mark [40]byte

// ErrHello means that a handshake message ([Hello]) is incomplete or malformed.
var ErrHello = errors.New("transport: bad hello")

// helloNewcomer is the flag of Hello.Newcomer.
const helloNewcomer = 1

const (
	maxNodeBytes        = 64
	maxClusterNameBytes = 255
	helloFixedBytes     = 4*4 + 16 + 16 + 1
	// maxHelloBytes limits a hello's encoding, with space for fields of later versions.
	maxHelloBytes = 4 << 10
	// maxReasonBytes bounds the reason of a refusal.
	maxReasonBytes = 1 << 10
)

// validate checks every field but To and Class.
func (h *Hello) validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf(format, args...)) }
	if n := len(h.Node); n < 1 || n > maxNodeBytes {
		fault("expected a node id of 1 to %d bytes, found %d", maxNodeBytes, n)
	}
	if n := len(h.ClusterName); n < 1 || n > maxClusterNameBytes {
		fault("expected a cluster name of 1 to %d bytes, found %d", maxClusterNameBytes, n)
	}
	if h.Protocol.Max == 0 || h.Protocol.Min > h.Protocol.Max {
		fault("expected a range of protocol versions from 1 on, found %s", h.Protocol)
	}
	if h.Format.Max == 0 || h.Format.Min > h.Format.Max {
		fault("expected a range of formats from 1 on, found %s", h.Format)
	}
	if n := max(len(h.Address), len(h.Client)); n > raft.MaxAddressBytes {
		fault("expected an address of at most %d bytes, found %d", raft.MaxAddressBytes, n)
	}
	if !validHosts(h.Hosts) {
		fault("expected at most %d IP addresses as hosts, found %q", maxHosts, h.Hosts)
	}
	if h.Directory == [16]byte{} {
		fault("expected a directory UUID, found zeros")
	}
	if len(faults) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrHello, errors.Join(faults...))
}

// appendHello appends a hello's encoding (docs/internals/format/peer-protocol.md, "Handshake").
func appendHello(dst []byte, h Hello) []byte {
	for _, v := range [...]uint32{h.Protocol.Min, h.Protocol.Max, h.Format.Min, h.Format.Max} {
		dst = binary.LittleEndian.AppendUint32(dst, v)
	}
	dst = append(dst, h.Cluster[:]...)
	dst = append(dst, h.Directory[:]...)
	dst = append(dst, byte(h.Class))
	for _, s := range [...]string{string(h.Node), string(h.To), h.ClusterName, h.Address} {
		dst = append(dst, byte(len(s)))
		dst = append(dst, s...)
	}
	var flags byte
	if h.Newcomer {
		flags = helloNewcomer
	}
	dst = append(dst, flags)
	dst = append(dst, byte(len(h.Client)))
	dst = append(dst, h.Client...)
	dst = append(binary.LittleEndian.AppendUint64(appendTimeline(dst, h), h.Process), h.PeerMark[:]...)
	hasHosts := h.Hosts != ""
	hasIdentity := hasHosts || h.Identity != ""
	if h.Adopted {
		dst = append(dst, 1)
	} else if hasIdentity {
		dst = append(dst, 0)
	}
	if hasIdentity {
		dst = append(binary.LittleEndian.AppendUint16(dst, uint16(len(h.Identity))), h.Identity...)
	}
	if hasHosts {
		dst = append(append(dst, byte(len(h.Hosts))), h.Hosts...)
	}
	return dst
}

// cutText decodes a length-prefixed string, and returns the rest of b.
func cutText(b []byte) (text string, rest []byte, err error) {
	if len(b) == 0 || len(b)-1 < int(b[0]) {
		return "", nil, fmt.Errorf("%w: a name runs past the end", ErrHello)
	}
	end := 1 + int(b[0])
	return string(b[1:end]), b[end:], nil
}

// decodeHello reads a hello. Bytes after the known fields belong to later versions and are ignored,
// so that a newer node can be told why it is refused. The result is valid, but not yet compared
// with this node's hello.
func decodeHello(b []byte) (h Hello, err error) {
	if len(b) < helloFixedBytes {
		return h, fmt.Errorf("%w: expected at least %d bytes, found %d", ErrHello, helloFixedBytes, len(b))
	}
	for _, v := range [...]*uint32{&h.Protocol.Min, &h.Protocol.Max, &h.Format.Min, &h.Format.Max} {
		*v, b = binary.LittleEndian.Uint32(b), b[4:]
	}
	b = b[copy(h.Cluster[:], b):]
	b = b[copy(h.Directory[:], b):]
	h.Class, b = Class(b[0]), b[1:]
	for _, s := range [...]*string{(*string)(&h.Node), (*string)(&h.To), &h.ClusterName, &h.Address} {
		if *s, b, err = cutText(b); err != nil {
			return h, err
		}
	}
	if h.Protocol.Max < ProtocolVersion {
		// The rest may have another layout. This much is enough to tell the node why it is refused.
		return h, h.validate()
	}
	if len(b) == 0 || b[0]&^helloNewcomer != 0 {
		return h, fmt.Errorf("%w: the flags are missing, or of a later version", ErrHello)
	}
	h.Newcomer = b[0]&helloNewcomer != 0
	if h.Client, b, err = cutText(b[1:]); err != nil {
		return h, err
	}
	if b, err = h.cutTimeline(b); err != nil {
		return h, err
	}
	if len(b) < 8+len(h.PeerMark) {
		return h, fmt.Errorf("%w: the process and the mark are missing", ErrHello)
	}
	h.Process, h.PeerMark = binary.LittleEndian.Uint64(b), Mark(b[8:])
	b = b[8+len(h.PeerMark):]
	h.Adopted = len(b) > 0 && b[0] == 1
	if len(b) >= 3 {
		size := int(binary.LittleEndian.Uint16(b[1:]))
		if size > min(len(b)-3, maxIdentityBytes) {
			return h, fmt.Errorf("%w: the identity runs past the end", ErrHello)
		}
		h.Identity = string(b[3 : 3+size])
		b = b[3+size:]
		if len(b) > 0 {
			if h.Hosts, _, err = cutText(b); err != nil {
				return h, err
			}
		}
	}
	return h, h.validate()
}

// checkCluster returns an error if two nodes can't talk to each other at all.
func checkCluster(mine, theirs Hello) error {
	switch {
	case theirs.Protocol.Max < ProtocolVersion:
		return fmt.Errorf("expected protocol version %s, found %s: %s", mine.Protocol, theirs.Protocol, olderNodeStep)
	case !mine.Protocol.overlaps(theirs.Protocol):
		return fmt.Errorf("expected protocol version %s, found %s: %s", mine.Protocol, theirs.Protocol, upgradeStep)
	case mine.Cluster != theirs.Cluster:
		return fmt.Errorf("expected a node of cluster %q (%x), found %s of cluster %q (%x)",
			mine.ClusterName, mine.Cluster, theirs.Node, theirs.ClusterName, theirs.Cluster)
	}
	return nil
}

// checkHello returns an error if the nodes of the two hellos must not be connected. Every transport
// calls it before Admit.
func checkHello(mine, theirs Hello) error {
	if err := checkCluster(mine, theirs); err != nil {
		return err
	}
	switch {
	case theirs.To != mine.Node && theirs.To.Name() == mine.Node.Name():
		return fmt.Errorf("%s is now %s, with another directory", theirs.To, mine.Node)
	case theirs.To != mine.Node:
		return fmt.Errorf("expected to be called %s, found a call for %s: the caller's address for %s is wrong",
			mine.Node, theirs.To, theirs.To)
	case theirs.Node == mine.Node:
		return fmt.Errorf("expected another node, found one that is called %s too: "+
			"two nodes have the same id or a node dials itself", mine.Node)
	case !theirs.Class.valid():
		return fmt.Errorf("expected connection class %d to %d, found %d", Control, Image, theirs.Class)
	case !mine.Format.overlaps(theirs.Format):
		return fmt.Errorf("expected entry format %s, found %s: upgrade the older node", mine.Format, theirs.Format)
	}
	return nil
}

// checkWelcome checks the hello with which a dialed node answers mine.
func checkWelcome(mine, theirs Hello) error {
	if theirs.Node != mine.To {
		return fmt.Errorf("expected node %s, found %s: its address is wrong", mine.To, theirs.Node)
	}
	if theirs.Class != mine.Class {
		return fmt.Errorf("expected connection class %s, found %s", mine.Class, theirs.Class)
	}
	return checkHello(mine, theirs)
}

// PrepareHello fills in and checks the hello that Transport.Start was given. Each Transport calls it.
func PrepareHello(h Hello, handler Handler) (Hello, error) {
	if h.Protocol == (Range{}) {
		h.Protocol = Range{ProtocolVersion, ProtocolVersion}
	}
	h.To, h.Class = raft.None, 0
	h.Hosts = ""
	if handler == nil {
		return h, fmt.Errorf("%w: expected a handler, found none", ErrHello)
	}
	return h, h.validate()
}
