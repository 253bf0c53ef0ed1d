package main

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/sasl"
)

// scram is SCRAM-SHA-512 (RFC 5802) with keys that all clients share. The library derives them for every login, so
// thousands of logins would measure this program instead of the server.
type scram struct {
	user, password string
	lock           sync.Mutex
	keys           map[string]scramKeys // by salt and iterations
}

type scramKeys struct{ client, stored, server []byte }

type scramLogin struct {
	*scram
	firstMessage string
	// The last message that the server must send; empty until its first one has arrived.
	verifier string
}

var encode = base64.StdEncoding.EncodeToString

func sign(key []byte, message string) []byte {
	hash := hmac.New(sha512.New, key)
	hash.Write([]byte(message))
	return hash.Sum(nil)
}

func (*scram) Name() string { return "SCRAM-SHA-512" }

func (s *scram) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	login := &scramLogin{scram: s, firstMessage: fmt.Sprintf("n=%s,r=%s", s.user, rand.Text())}
	return login, []byte("n,," + login.firstMessage), nil
}

func (s *scram) deriveKeys(salt, iterations string) (scramKeys, error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	name := salt + "," + iterations
	if keys, found := s.keys[name]; found {
		return keys, nil
	}
	saltBytes, saltError := base64.StdEncoding.DecodeString(salt)
	count, countError := strconv.Atoi(iterations)
	salted, keyError := pbkdf2.Key(sha512.New, s.password, saltBytes, count, sha512.Size)
	if err := errors.Join(saltError, countError, keyError); err != nil {
		return scramKeys{}, err
	}
	client := sign(salted, "Client Key")
	stored := sha512.Sum512(client)
	s.keys[name] = scramKeys{client, stored[:], sign(salted, "Server Key")}
	return s.keys[name], nil
}

func (l *scramLogin) Challenge(message []byte) (isDone bool, reply []byte, err error) {
	if l.verifier != "" {
		if string(message) != l.verifier {
			return false, nil, fmt.Errorf("the server ended the login with %q", message)
		}
		return true, nil, nil
	}
	attributes := map[string]string{}
	for attribute := range strings.SplitSeq(string(message), ",") {
		name, value, _ := strings.Cut(attribute, "=")
		attributes[name] = value
	}
	keys, err := l.deriveKeys(attributes["s"], attributes["i"])
	if err != nil {
		return false, nil, fmt.Errorf("the server began the login with %q: %w", message, err)
	}
	withoutProof := "c=biws,r=" + attributes["r"]
	transcript := strings.Join([]string{l.firstMessage, string(message), withoutProof}, ",")
	proof := sign(keys.stored, transcript)
	subtle.XORBytes(proof, proof, keys.client)
	l.verifier = "v=" + encode(sign(keys.server, transcript))
	return false, []byte(withoutProof + ",p=" + encode(proof)), nil
}
