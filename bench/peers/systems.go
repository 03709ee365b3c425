package main

import (
	"github.com/ledgerkv/ledgerkv/bench/peers/internal/broker"
	"github.com/ledgerkv/ledgerkv/bench/peers/internal/dledger"
	"github.com/ledgerkv/ledgerkv/bench/peers/internal/dragonboat"
	"github.com/ledgerkv/ledgerkv/bench/peers/internal/etcd"
	"github.com/ledgerkv/ledgerkv/bench/peers/internal/hashiraft"
	"github.com/ledgerkv/ledgerkv/bench/peers/internal/jetstream"
	"github.com/ledgerkv/ledgerkv/bench/peers/internal/lone"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// peers are the stores that are compared, as far as this machine has what they need.
func peers() []load.System {
	all := []load.System{
		etcd.System{}, hashiraft.System{}, hashiraft.System{Strict: true}, hashiraft.System{Bolt: true},
		dragonboat.System{Store: dragonboat.Tan}, dragonboat.System{Store: dragonboat.Pebble},
		dragonboat.System{Store: dragonboat.Tan, Versions: true},
		jetstream.System{}, jetstream.System{Default: true}, jetstream.System{Filtered: true},
		lone.Pebble{}, lone.Bolt{},
	}
	all = append(all, broker.Systems()...)
	if dledger.Present() {
		all = append(all, dledger.System{}, broker.RocketMQ{})
	}
	return all
}
