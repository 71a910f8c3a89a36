# Sets $cache to the directory of the programs that setup.sh unpacks for the demo and the tests, and adds them to PATH.
# test/support/programs.ts computes the same directory.
if [ "$(id -u)" = 0 ]; then cache=/var/cache/shoal; else cache=${XDG_CACHE_HOME:-~/.cache}/shoal; fi
cache=${SHOAL_TEST_CACHE:-$cache}
case :$PATH: in *":$cache/bin:"*) ;; *) export PATH="$cache/bin:$PATH" ;; esac
