// This program uses etcd's client, and after .ci/install adds store.go, an embedded store too.
package main

import (
	"fmt"

	"go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func main() {
	fmt.Println(version.Version, string(clientv3.OpGet("key").KeyBytes()))
}
