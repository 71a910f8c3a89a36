/* Formats the timestamps of log lines. */
#include "logger.h"
#include <stdio.h>
#include <time.h>

void now_text(char *text) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  strftime(text, TIME, "%Y-%m-%dT%H:%M:%S", gmtime(&now.tv_sec));
  snprintf(text + 19, TIME + 1 - 19, ".%09ldZ", now.tv_nsec);
}
