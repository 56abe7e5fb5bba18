// Reproduces the node that a Lock of go-zookeeper leaves when a reply is lost.
package main

import (
	"encoding/binary"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"flashlock/adapters/reproductions/verdict"

	"github.com/go-zookeeper/zk"
)

const (
	sessionTimeout = 10 * time.Second
	// A request begins with its length, its id and its operation, of four bytes each.
	operationOffset = 8
	getChildren2    = 12
)

var hasFailed atomic.Bool

// lossy breaks once, instead of receiving the list of a node's children.
type lossy struct{ net.Conn }

func (connection lossy) Write(request []byte) (int, error) {
	if binary.BigEndian.Uint32(request[operationOffset:]) == getChildren2 && !hasFailed.Swap(true) {
		defer connection.Close()
	}
	return connection.Conn.Write(request)
}

func dial(network, address string, timeout time.Duration) (net.Conn, error) {
	connection, err := net.DialTimeout(network, address, timeout)
	return lossy{connection}, err
}

func newLock() *zk.Lock {
	connection, _, err := zk.Connect(verdict.Servers(), sessionTimeout, zk.WithDialer(dial))
	verdict.Check(err)
	return zk.NewLock(connection, "/reproduction", zk.WorldACL(zk.PermAll))
}

func main() {
	first := newLock()
	fmt.Println("Lock returned", first.Lock())
	fmt.Println("Unlock returned", first.Unlock())

	const defect = "a Lock that has failed leaves a node that blocks others"
	time.AfterFunc(2*sessionTimeout, func() { verdict.Report(true, defect) })
	verdict.Check(newLock().Lock())
	verdict.Report(false, defect)
}
