<?php
function cpu_ms() {
    $usage = getrusage();
    return ($usage['ru_utime.tv_sec'] + $usage['ru_stime.tv_sec']) * 1000 + ($usage['ru_utime.tv_usec'] + $usage['ru_stime.tv_usec']) / 1000;
}

usleep(getenv('WAIT_MS') * 1000);
$end = cpu_ms() + getenv('CPU_MS');
while (cpu_ms() < $end) md5(str_repeat('x', 10000));
echo "page\n";
