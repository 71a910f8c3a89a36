/* A volume and log plugin for tests. It keeps volumes in /store/volumes and mounts them below its propagated mount.
 * Tests control it through files in /store, which is a host directory:
 *   hang   Requests get no response, and logs are not read, while the file exists.
 *   hang-METHOD, fail-METHOD  Requests of one method, such as Mount, get no response or an error.
 *   global The plugin has the scope global.
 *   crash  The plugin removes the file and exits.
 *   calls  Receives a line for each request.
 *   log    Receives the frames of all logs.
 * With MODE=exit the plugin exits at once, and with MODE=deaf it never opens its socket.
 * MOUNTS names the propagated mount, if it is not /data. */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

static char request[1 << 16], reply[1 << 12] = "{}";

static void stop(int number) { _exit(number == SIGTERM ? 0 : 1); }

static void wait_while_hanging(void) {
  while (access("/store/hang", F_OK) == 0) usleep(20000);
}

static int has_switch(const char *name, const char *method) {
  char path[100];
  sprintf(path, "/store/%s-%s", name, method);
  return access(path, F_OK) == 0;
}

static void copy_log(const char *file) {
  int in = open(file, O_RDONLY), out = open("/store/log", O_WRONLY | O_CREAT | O_APPEND, 0644);
  for (struct pollfd readable = {in, POLLIN, 0}; poll(&readable, 1, -1) > 0;) {
    wait_while_hanging();
    ssize_t bytes = read(in, request, sizeof request);
    if (bytes <= 0 || write(out, request, (size_t)bytes) < 0) break;
  }
}

static void list_volumes(void) {
  DIR *directory = opendir("/store/volumes");
  char *at = reply + sprintf(reply, "{\"Volumes\":[");
  for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
    if (entry->d_name[0] != '.') at += sprintf(at, "%s{\"Name\":\"%s\"}", at[-1] == '[' ? "" : ",", entry->d_name);
  }
  strcpy(at, "]}");
}

static void serve(int client) {
  char method[64] = "", value[256] = "", stored[300], mounted[300], *body = NULL;
  for (size_t used = 0; body == NULL || strchr(body, '}') == NULL; body = strstr(request, "\r\n\r\n")) {
    ssize_t bytes = read(client, request + used, sizeof request - 1 - used);
    if (bytes <= 0) return;
    used += (size_t)bytes;
  }
  sscanf(request, "POST /%*[^.].%63s", method);
  sscanf(strchr(body, '{'), "{\"%*[^\"]\":\"%255[^\"]", value); /* The first field is Name or File. */
  dprintf(open("/store/calls", O_WRONLY | O_CREAT | O_APPEND, 0644), "%s %s\n", method, strchr(body, '{'));
  wait_while_hanging();
  while (has_switch("hang", method)) usleep(20000);
  sprintf(stored, "/store/volumes/%s", value);
  sprintf(mounted, "%s/%s", getenv("MOUNTS") ? getenv("MOUNTS") : "/data", value);
  int failed = 0;
  if (has_switch("fail", method)) failed = errno = EIO;
  else if (strcmp(method, "Capabilities") == 0 && access("/store/global", F_OK) == 0) strcpy(reply, "{\"Capabilities\":{\"Scope\":\"global\"}}");
  else if (strcmp(method, "Create") == 0) failed = mkdir(stored, 0777);
  else if (strcmp(method, "Remove") == 0) failed = rmdir(stored);
  else if (strcmp(method, "Unmount") == 0) failed = umount(mounted);
  else if (strcmp(method, "List") == 0) list_volumes();
  else if (strcmp(method, "Get") == 0) {
    failed = access(stored, F_OK);
    sprintf(reply, "{\"Volume\":{\"Name\":\"%s\"}}", value);
  } else if (strcmp(method, "Mount") == 0) {
    mkdir(mounted, 0755);
    failed = mount(stored, mounted, NULL, MS_BIND, NULL);
    sprintf(reply, "{\"Mountpoint\":\"%s\"}", mounted);
  }
  if (failed) sprintf(reply, "{\"Err\":\"%m\"}");
  dprintf(client, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n%s", strlen(reply), reply);
  close(client);
  if (strcmp(method, "StartLogging") == 0) copy_log(value);
}

int main(void) {
  const char *mode = getenv("MODE");
  signal(SIGTERM, stop);
  signal(SIGCHLD, SIG_IGN);
  if (strcmp(mode, "exit") == 0) {
    puts("the mode is exit");
    return 3;
  }
  while (strcmp(mode, "deaf") == 0) pause();
  mkdir("/store/volumes", 0755);
  struct sockaddr_un address = {AF_UNIX, "/run/docker/plugins/test.sock"};
  struct pollfd server = {socket(AF_UNIX, SOCK_STREAM, 0), POLLIN, 0};
  if (bind(server.fd, (struct sockaddr *)&address, sizeof address) != 0 || listen(server.fd, 64) != 0) return 1;
  while (unlink("/store/crash") != 0) {
    if (poll(&server, 1, 50) <= 0) continue;
    int client = accept(server.fd, NULL, NULL);
    if (fork() == 0) {
      serve(client);
      return 0;
    }
    close(client);
  }
  return 2;
}
