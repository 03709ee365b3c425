package undo

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
)

// Part is the share of a [LargeDelete] in one table, or under one first path segment.
type Part struct {
	// Prefix is the table's name and a slash, or else the longest common prefix of the part's keys.
	Prefix []byte
	// Keys is the number of keys. For a table, it includes those of the indexes.
	Keys uint64
	// Table is the table's name, and Rows the number of its rows. They are zero for other keys.
	Table string
	Rows  uint64
}

// Prefixes returns the value of Options.Prefixes that selects the deleted keys: the prefix of each of several
// parts, or else d.Prefix. If that is empty, use Options.All instead.
func (d LargeDelete) Prefixes() (all [][]byte) {
	if len(d.Parts) < 2 {
		return [][]byte{d.Prefix}
	}
	for _, part := range d.Parts {
		all = append(all, part.Prefix)
	}
	return all
}

// parts collects the parts of a delete. It stops at one more than maxPrefixes.
type parts map[partName]Part

// partName has a table's name, or the beginning of other keys.
type partName struct{ table, start string }

// add copies what it keeps of next.
func (p *parts) add(next Part) {
	name := partName{table: next.Table}
	if next.Table == "" {
		name.start = cmp.Or(segment(next.Prefix), string(next.Prefix[:min(1, len(next.Prefix))]))
	}
	if *p == nil {
		*p = parts{}
	}
	if part, known := (*p)[name]; known {
		part.Prefix = commonPrefix(part.Prefix, next.Prefix)
		part.Keys += next.Keys
		part.Rows += next.Rows
		(*p)[name] = part
	} else if len(*p) <= maxPrefixes {
		next.Prefix = bytes.Clone(next.Prefix)
		(*p)[name] = next
	}
}

func (p *parts) merge(other parts) {
	for _, part := range other {
		p.add(part)
	}
}

// only returns the part that has all the keys, or the zero value.
func (p parts) only() Part {
	if len(p) != 1 {
		return Part{}
	}
	return slices.Collect(maps.Values(p))[0]
}

// list returns LargeDelete.Parts, given the common prefix of all keys.
func (p parts) list(common []byte) (all []Part) {
	needed := len(common) == 0
	for _, part := range p {
		all = append(all, part)
		needed = needed || part.Table != ""
	}
	if !needed || len(all) > maxPrefixes {
		return nil
	}
	slices.SortFunc(all, func(a, b Part) int {
		return cmp.Or(bytes.Compare(a.Prefix, b.Prefix), cmp.Compare(a.Table, b.Table))
	})
	return all
}
