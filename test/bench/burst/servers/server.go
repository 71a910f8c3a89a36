// WORKERS is the size of a pool, like that of a database client. Static files do not use it.
package main

import (
	"crypto/sha256"
	"log"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"
	"unsafe"
)

const clockThreadCPUTime = 3

func threadTime() time.Duration {
	var now syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockThreadCPUTime, uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano())
}

// compute uses the given CPU time. A goroutine has no CPU clock, so it keeps its thread and reads the thread's clock.
func compute(duration time.Duration) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var block [4096]byte
	for end := threadTime() + duration; threadTime() < end; {
		block[0] = sha256.Sum256(block[:])[0]
	}
}

func main() {
	cpuMs, _ := strconv.Atoi(os.Getenv("CPU_MS"))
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
		compute(time.Duration(cpuMs) * time.Millisecond)
		<-pool
		response.Write([]byte("page\n"))
	})
	http.HandleFunc("/", func(response http.ResponseWriter, request *http.Request) {
		http.ServeFile(response, request, "/app/site.css")
	})
	log.Fatal(http.ListenAndServe(":8080", nil))
}
