package broker

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/jvm"
	"github.com/ledgerkv/ledgerkv/bench/peers/internal/trio"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

//go:embed java
var project embed.FS

// RocketMQ is Apache RocketMQ in DLedger mode as a load.System.
type RocketMQ struct{}

// Info describes the peer.
func (RocketMQ) Info() load.Info {
	info := System{}.Info()
	info.Name, info.Family, info.Version = "rocketmq", "", "5.3.3"
	info.Flushes, info.Durable = "nothing: every 10 ms", false
	info.Settings = append(info.Settings,
		"DLedger mode with batch push; three JVMs with at most 1 GiB of heap each",
		"no fast failure, so that a send waits instead of being refused; pulls of up to 1,024 messages")
	return info
}

const rocketmqSettings = `enableBatchPush=true
brokerFastFailureEnable=false
osPageCacheBusyTimeOutMills=30000
maxTransferCountOnMessageInMemory=1024
maxTransferBytesOnMessageInMemory=1048576
`

// Start starts a cluster on the data in setup.Dir.
func (RocketMQ) Start(ctx context.Context, setup load.Setup) (load.Cluster, error) {
	specs, err := specsOf(setup)
	if err != nil {
		return nil, err
	}
	path, err := jvm.ClassPath(ctx, "rocketmq", project)
	if err != nil {
		return nil, err
	}
	debug.SetGCPercent(gcPercent)
	c := newCluster()
	for _, s := range specs {
		cmd := exec.Command("java", "-Xmx1g", "-Duser.home="+s.Dir, "-cp", path,
			"--add-opens=java.base/java.nio=ALL-UNNAMED", "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
			"--add-opens=java.base/jdk.internal.ref=ALL-UNNAMED", "org.apache.rocketmq.broker.BrokerStartup")
		cmd.Env = append(os.Environ(), "ROCKETMQ_HOME="+s.Dir)
		commitLog := "storePathCommitLog=" + filepath.ToSlash(filepath.Join(s.Dir, "commitlog")) + "\n"
		if err := c.start(cmd, s, rocketmqSettings+commitLog); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	master, err := findMaster(ctx, specs)
	if err == nil {
		c.connect(master, setup.RemoteClients())
		err = c.begin(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// findMaster returns the address of the broker that accepts a message. It first creates the topics
// on every broker, because a slave that lacks them would otherwise create them with other settings.
func findMaster(ctx context.Context, specs []trio.Spec) (string, error) {
	const probe = "probe"
	var all []*connection
	for _, s := range specs {
		conn := &connection{address: s.Address(forClients)}
		for _, request := range []*remoting.Command{creation(topic, queues), creation(probe, 1)} {
			if _, err := conn.retry(ctx, request); err != nil {
				return "", err
			}
		}
		all = append(all, conn)
	}
	for i := 0; ; i++ {
		conn := all[i%len(all)]
		_, err := conn.call(ctx, sending(probe, 0, "", []byte(probe)))
		if err == nil {
			return conn.address, nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return "", fmt.Errorf("rocketmq: waiting for a master: %w; the last attempt: %w", ctx.Err(), err)
		}
	}
}
