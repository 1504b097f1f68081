package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	// HTTP/2 begins with these sizes.
	firstWindow = 65535
	frameMax    = 16384
	ourWindow   = 1 << 30
	silenceMax  = 30 * time.Second
)

type message interface {
	Size() int
	MarshalTo([]byte) (int, error)
}

type call struct {
	began        time.Time
	stream       uint32
	body, unsent []byte
	// credit is the stream's window, less the initial one, which the server can change.
	credit   int
	received int
}

// line is a connection for unary calls of gRPC, served by one goroutine. It leaves the members
// the CPU time that the goroutines and the decoding of a full client would take.
//
// Writes go to a buffer, which keeps its first error until Flush returns it.
type line struct {
	socket  net.Conn
	in      *bufio.Reader
	out     *bufio.Writer
	frames  *http2.Framer
	headers []hpack.HeaderField
	block   bytes.Buffer
	encoder *hpack.Encoder

	nextStream                      uint32
	open                            map[uint32]*call
	sending                         []*call
	window, initialWindow, consumed int
}

// dial returns a connection on which the server has sent its settings.
func dial(address, path string) (*line, error) {
	socket, err := net.DialTimeout("tcp", address, answerMax)
	if err != nil {
		return nil, err
	}
	scheme := "http"
	if trusted != nil {
		config := trusted.Clone()
		config.NextProtos = []string{"h2"}
		config.ServerName, _, _ = net.SplitHostPort(address)
		socket, scheme = tls.Client(socket, config), "https"
	}
	l := &line{
		socket: socket, in: bufio.NewReaderSize(socket, 128<<10), out: bufio.NewWriterSize(socket, 128<<10),
		nextStream: 1, open: map[uint32]*call{}, window: firstWindow, initialWindow: firstWindow,
		headers: []hpack.HeaderField{
			{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: scheme}, {Name: ":path", Value: path},
			{Name: ":authority", Value: address}, {Name: "content-type", Value: "application/grpc"},
			{Name: "te", Value: "trailers"},
		},
	}
	if *token != "" {
		l.headers = append(l.headers, hpack.HeaderField{Name: "token", Value: *token})
	}
	l.encoder, l.frames = hpack.NewEncoder(&l.block), http2.NewFramer(l.out, l.in)
	l.frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	l.out.WriteString(http2.ClientPreface)
	l.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: ourWindow})
	l.frames.WriteWindowUpdate(0, ourWindow)
	_, err = l.step()
	return l, err
}

// run keeps this many calls in flight, until next returns nil.
func (l *line) run(streams int, next func() message, done func(*call) error) error {
	for number := 0; number < streams; number++ {
		if err := l.begin(next(), nil); err != nil {
			return err
		}
	}
	for len(l.open) > 0 {
		ended, err := l.step()
		if ended != nil {
			if err = done(ended); err == nil {
				err = l.begin(next(), ended.body)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// begin opens a stream for a request, and reuses the buffer of an earlier one.
func (l *line) begin(request message, body []byte) error {
	if request == nil {
		return nil
	}
	length := request.Size()
	if len(body) != 5+length {
		body = make([]byte, 5+length)
		binary.BigEndian.PutUint32(body[1:], uint32(length))
	}
	if _, err := request.MarshalTo(body[5:]); err != nil {
		return err
	}
	c := &call{began: time.Now(), stream: l.nextStream, body: body, unsent: body}
	l.nextStream += 2
	l.open[c.stream], l.sending = c, append(l.sending, c)
	l.block.Reset()
	for _, field := range l.headers {
		l.encoder.WriteField(field)
	}
	l.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: c.stream, BlockFragment: l.block.Bytes(), EndHeaders: true})
	l.send()
	return nil
}

// send writes as much of the requests as the windows allow.
func (l *line) send() {
	blocked := l.sending[:0]
	for _, c := range l.sending {
		for len(c.unsent) > 0 {
			count := least(least(len(c.unsent), frameMax), least(l.window, l.initialWindow+c.credit))
			if count <= 0 {
				blocked = append(blocked, c)
				break
			}
			l.frames.WriteData(c.stream, count == len(c.unsent), c.unsent[:count])
			c.unsent, c.credit, l.window = c.unsent[count:], c.credit-count, l.window-count
		}
	}
	l.sending = blocked
}

// step handles one frame. If a call succeeds with it, it returns the call.
func (l *line) step() (*call, error) {
	if l.in.Buffered() == 0 {
		l.socket.SetDeadline(time.Now().Add(silenceMax))
		l.send()
		if err := l.out.Flush(); err != nil {
			return nil, err
		}
	}
	frame, err := l.frames.ReadFrame()
	if err != nil {
		return nil, err
	}
	c := l.open[frame.Header().StreamID]
	switch frame := frame.(type) {
	case *http2.SettingsFrame:
		if window, has := frame.Value(http2.SettingInitialWindowSize); has {
			l.initialWindow = int(window)
		}
		if !frame.IsAck() {
			l.frames.WriteSettingsAck()
		}
	case *http2.PingFrame:
		l.frames.WritePing(true, frame.Data)
	case *http2.WindowUpdateFrame:
		if frame.StreamID == 0 {
			l.window += int(frame.Increment)
		} else if c != nil {
			c.credit += int(frame.Increment)
		}
	case *http2.DataFrame:
		if c != nil {
			c.received += len(frame.Data())
		}
		if l.consumed += int(frame.Length); l.consumed > ourWindow/2 {
			l.frames.WriteWindowUpdate(0, uint32(l.consumed))
			l.consumed = 0
		}
	case *http2.MetaHeadersFrame:
		if frame.StreamEnded() {
			delete(l.open, frame.StreamID)
			for _, field := range frame.Fields {
				if field.Name == "grpc-status" && field.Value == "0" {
					return c, nil
				}
			}
			return nil, fmt.Errorf("a call failed: %v", frame.Fields)
		}
	case *http2.RSTStreamFrame:
		if c != nil {
			return nil, fmt.Errorf("the server reset a call: %v", frame.ErrCode)
		}
	case *http2.GoAwayFrame:
		return nil, fmt.Errorf("the server closes the connection: %v", frame.ErrCode)
	}
	return nil, nil
}
