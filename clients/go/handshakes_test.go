package dui

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"
)

func TestABurstOfRequestsBeginsFewHandshakes(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	opener, address := &handshakes{}, silent.Addr().String()
	for begun := 0; begun < handshakesMax; begun++ {
		go opener.dial(context.Background(), "tcp", address)
		connection, err := silent.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer connection.Close()
	}
	request, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	var waited *net.OpError
	if _, err := opener.dial(request, "tcp", address); !errors.As(err, &waited) || waited.Addr != nil {
		t.Fatalf("one more has not waited for its turn: %v", err)
	}
}
