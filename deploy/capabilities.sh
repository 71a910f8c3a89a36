# Functions that report whether this machine has a working program. They run the program, because its name alone can
# belong to another one: a dependency of Shoal has an `nft`, and Debian has two different `busybox` packages.

# Prints PATH without the programs of npm packages and of the cache.
machine_path() {
  tr : '\n' <<<"$PATH:/usr/local/sbin:/usr/sbin:/sbin" | grep -vE '/node_modules/\.bin/?$' | grep -vxF "$cache/bin" | paste -sd:
}
machine_program() { PATH=$(machine_path) command -v "$1"; }

# runs COMMAND...: reports whether a command of this machine succeeds.
runs() { env PATH="$(machine_path)" "$@" </dev/null >/dev/null 2>&1; }
# Like `runs`, for the tools that shoald looks for only in the system's directories.
system_runs() { env PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@" </dev/null >/dev/null 2>&1; }

has_containerd() { runs containerd --version && runs containerd-shim-runc-v2 -v; }
has_haproxy() { env PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin haproxy -v >/dev/null 2>&1; }
has_init() { runs /usr/bin/tini-static --version || runs /usr/bin/tini --version; }
has_root_certificates() { [ -s /etc/ssl/certs/ca-certificates.crt ] || [ -s /etc/ssl/cert.pem ]; }
has_static_busybox() { runs busybox true && ! runs ldd "$(machine_program busybox)"; }
# Shoal confines containers with AppArmor if the kernel has it enabled.
has_apparmor_parser() { ! grep -qs Y /sys/module/apparmor/parameters/enabled || runs apparmor_parser --version; }
# The native code is linked statically.
has_compiler() { printf '#include <stdio.h>\nint main(void) { return puts(""); }\n' | cc -static -x c -o /dev/null - 2>/dev/null; }
