package kvmachine

import (
	"encoding/binary"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// leaseCommand reads a command about leases. An owned grant or a revival becomes a commandGrant.
func (r *cursor) leaseCommand(c *command) {
	c.lease, c.number, c.owner = 0, 0, session.Owner{}
	c.revival = c.kind == commandRevival
	owned := c.kind == commandOwnedGrant || c.revival
	if owned {
		c.kind = commandGrant
	}
	if c.kind == commandRenew {
		r.renew(c)
		return
	}
	size := revokeSize
	if c.kind == commandGrant {
		size = grantSize
	}
	h := r.take("command", size)
	if h == nil {
		return
	}
	if owned {
		r.zero("command", h[2:4])
		c.owner = session.Owner{User: string(r.take("owner", int(h[1]))), MaxLeases: binary.LittleEndian.Uint32(h[4:])}
		if (h[1] == 0 && !c.revival) || h[1] > kvlimit.MaxAccessNameBytes {
			r.fail("owner", "expected 1 to %d bytes, found %d", kvlimit.MaxAccessNameBytes, h[1])
		}
	} else {
		r.zero("command", h[1:8])
	}
	first := binary.LittleEndian.Uint64(h[8:])
	if c.kind == commandClock {
		c.number = first
		return
	}
	c.lease = model.LeaseID(first)
	if first == 0 {
		r.fail("lease", "expected one, found 0")
	}
	if c.kind == commandGrant {
		c.number = binary.LittleEndian.Uint64(h[16:])
		ttl := milliseconds(min(c.number, uint64(model.MaxLeaseTTL/1e6)+1))
		if err := session.ValidateTTL(ttl); err != nil && r.Err == nil {
			r.Err = err
		}
	}
}

func (r *cursor) renew(c *command) {
	h := r.take("command", renewHeaderSize)
	if h == nil {
		return
	}
	r.zero("command", h[1:4])
	n := binary.LittleEndian.Uint32(h[4:])
	if n == 0 || n > kvlimit.MaxRenewals {
		r.fail("leases", "expected 1 to %d, found %d", kvlimit.MaxRenewals, n)
		return
	}
	ids := r.take("leases", 8*int(n))
	if ids == nil {
		return
	}
	c.leases = slices.Grow(c.leases[:0], int(n))
	for ; len(ids) > 0; ids = ids[8:] {
		id := model.LeaseID(binary.LittleEndian.Uint64(ids))
		if id == 0 {
			r.fail("lease", "expected one, found 0")
		}
		c.leases = append(c.leases, id)
	}
}
