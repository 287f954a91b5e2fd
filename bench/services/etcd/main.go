// The unmodified etcd server. `go install` refuses its module, which has replace directives, so this one
// imports it.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	etcdmain.Main(os.Args)
}
