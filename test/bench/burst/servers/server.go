// WORKERS is the size of a pool, like that of a database client. Static files do not use it.
package main

import (
	"crypto/sha256"
	"log"
	"net/http"
	"os"
	"strconv"
	"syscall"
	"time"
)

func compute(rounds int) {
	var block [4096]byte
	for round := 0; round < rounds; round++ {
		block[0] = sha256.Sum256(block[:])[0]
	}
}

func cpuNs() int64 {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return usage.Utime.Nano() + usage.Stime.Nano()
}

// roundsFor returns the rounds that take ms of CPU time. A goroutine has no CPU clock of its own.
func roundsFor(ms int) int {
	rounds := 0
	for end := cpuNs() + int64(ms)*1e6; cpuNs() < end; rounds += 10 {
		compute(10)
	}
	return rounds
}

func main() {
	cpuMs, _ := strconv.Atoi(os.Getenv("CPU_MS"))
	rounds := roundsFor(4*cpuMs) / 4
	workers, err := strconv.Atoi(os.Getenv("WORKERS"))
	if err != nil {
		workers = 1 << 30
	}
	pool := make(chan struct{}, workers)
	if os.Getenv("BACKGROUND_JOB") == "true" {
		go compute(1 << 62)
	}
	// A query such as `?3000` replaces WAIT_MS.
	http.HandleFunc("/page", func(response http.ResponseWriter, request *http.Request) {
		waitMs, err := strconv.Atoi(request.URL.RawQuery)
		if err != nil {
			waitMs, _ = strconv.Atoi(os.Getenv("WAIT_MS"))
		}
		pool <- struct{}{}
		time.Sleep(time.Duration(waitMs) * time.Millisecond)
		compute(rounds)
		<-pool
		response.Write([]byte("page\n"))
	})
	http.HandleFunc("/", func(response http.ResponseWriter, request *http.Request) {
		http.ServeFile(response, request, "/app/site.css")
	})
	log.Fatal(http.ListenAndServe(":8080", nil))
}
