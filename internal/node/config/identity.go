package config

import (
	"crypto/rand"
	"crypto/sha256"
	"hash/fnv"
	"io"

	"github.com/ledgerkv/ledgerkv/node/model"
)

// ClusterID returns the hash of a cluster's name that its files carry: the first 16 bytes of the name's
// SHA-256. For the ID that tells clusters of the same name apart, see identity.Lineage.
func ClusterID(name string) [16]byte {
	sum := sha256.Sum256([]byte(name))
	return [16]byte(sum[:16])
}

// HeldGroup describes the group that these options make. REQUIRES: SetDefaults.
func (o *GroupOptions) HeldGroup() model.HeldGroup {
	return model.HeldGroup{ID: o.ID, Name: o.Name, Machine: o.Factory != nil, SegmentSize: o.SegmentSize}
}

// Fingerprint is a hash by which nodes notice that they have opened different groups under one id.
func Fingerprint(g model.HeldGroup) uint16 {
	h := fnv.New32a()
	_, _ = io.WriteString(h, g.String())
	sum := h.Sum32()
	return uint16(sum ^ sum>>16)
}

// RandomUUID returns a UUID from the system's source of randomness, whatever Options.Seed is.
func RandomUUID() (u model.UUID) {
	rand.Read(u[:])
	return u
}
