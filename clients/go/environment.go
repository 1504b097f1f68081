// Environment: a client from the variables that the dui command reads, too.

package dui

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

const fileBytesMax = 4 << 20

// FromEnv returns a client as these variables describe it. An empty variable counts as not
// set. FromEnv sends nothing, and its error names the variable.
//
//   - DUI_ADDR: addresses, separated by commas and tried in this order. Default 127.0.0.1.
//   - DUI_CLIENT_PORT: the port of an address that has none. Default 7777.
//   - DUI_TOKEN, or else DUI_TOKEN_FILE: the token. If a node refuses it, the file is read again.
//   - DUI_CA_FILE: the authority of the nodes; see WithCAFile.
//   - DUI_SERVER_NAME: the name that their certificates must have, instead of the address.
//   - DUI_CLIENT_CERT and DUI_CLIENT_KEY: the files of a client certificate; see
//     WithCertificateFiles.
//   - DUI_TIED_LEASES: true or 1, false or 0; see WithTiedLeases.
func FromEnv() (*Client, error) {
	client, err := New(addressesOfEnv()...)
	if err != nil {
		return nil, fmt.Errorf("DUI_ADDR: %w", err)
	}
	client.nodes.current.Store(0)
	switch tied := os.Getenv("DUI_TIED_LEASES"); tied {
	case "":
	case "true", "1":
		client.tying = tieAll
	case "false", "0":
		client.tying = tieNone
	default:
		return nil, fmt.Errorf("DUI_TIED_LEASES: %q is not valid: use true or false", tied)
	}
	if name := os.Getenv("DUI_SERVER_NAME"); name != "" {
		config := client.tlsConfig()
		config.ServerName = name
		client = client.WithTLSConfig(config)
	}
	if path := os.Getenv("DUI_CA_FILE"); path != "" {
		if client, err = client.WithCAFile(path); err != nil {
			return nil, fmt.Errorf("DUI_CA_FILE: %w", err)
		}
	}
	if certificate, key := os.Getenv("DUI_CLIENT_CERT"), os.Getenv("DUI_CLIENT_KEY"); certificate != "" && key != "" {
		client, err = client.WithCertificateFiles(certificate, key)
	} else if certificate != "" || key != "" {
		err = errors.New("set both or neither")
	}
	if err != nil {
		return nil, fmt.Errorf("DUI_CLIENT_CERT and DUI_CLIENT_KEY: %w", err)
	}
	name, token := "DUI_TOKEN", os.Getenv("DUI_TOKEN")
	if path := os.Getenv("DUI_TOKEN_FILE"); token == "" && path != "" {
		name = "DUI_TOKEN_FILE"
		if token, err = tokenOfFile(path); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if absolute, err := filepath.Abs(path); err == nil {
			path = absolute
		}
		client.tokenFile = &tokenFile{path: path}
	}
	client.token = strings.TrimSpace(token)
	if token != "" && !isToken(client.token) {
		return nil, fmt.Errorf(`%s: the token is empty, or has invalid characters: use a token from "dui token generate"`, name)
	}
	return client, nil
}

func addressesOfEnv() (addresses []string) {
	port := os.Getenv("DUI_CLIENT_PORT")
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		port = "7777"
	}
	for _, address := range strings.Split(os.Getenv("DUI_ADDR"), ",") {
		if address = strings.TrimSpace(address); address != "" {
			addresses = append(addresses, withPort(address, port))
		}
	}
	if addresses == nil {
		return []string{"127.0.0.1:" + port}
	}
	return addresses
}

// withPort appends the port if the address is only a host, with or without a scheme.
func withPort(address, port string) string {
	scheme, host := "", address
	if begin, rest, found := strings.Cut(address, "://"); found {
		scheme, host = begin+"://", rest
	}
	host = strings.TrimRight(host, "/")
	if net.ParseIP(host) != nil {
		return scheme + net.JoinHostPort(host, port)
	}
	// A number is a port whose host is missing.
	isName := !strings.ContainsAny(host, ":/") && strings.Trim(host, "0123456789") != ""
	if isName || strings.HasSuffix(host, "]") {
		return scheme + host + ":" + port
	}
	return address
}

func tokenOfFile(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	saved, err := io.ReadAll(io.LimitReader(file, fileBytesMax+1))
	if err != nil {
		return "", err
	}
	if len(saved) > fileBytesMax {
		return "", fmt.Errorf("cannot read %s: it is larger than 4 MiB", path)
	}
	// Tokens are ASCII, so UTF-16, which PowerShell writes, only adds bytes that no text in
	// UTF-8 has.
	plain := strings.NewReplacer("\x00", "", "\xfe", "", "\xff", "", "\ufeff", "", "\r", "\n")
	for _, line := range strings.Split(plain.Replace(string(saved)), "\n") {
		line, _, _ = strings.Cut(line, "#")
		// Lines with a colon are for nodes. In a node's container, the file may have only those.
		if line = strings.TrimSpace(line); line != "" && !strings.Contains(line, ":") {
			return line, nil
		}
	}
	return "", nil
}
