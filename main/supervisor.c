#include "supervisor.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include "config.h"
#include "log.h"

#define BUSY_LASTS_US (6 * SUPERVISOR_BUSY_US)
#define SERVING "STATUS=Ready to accept connections"

static struct {
    struct sockaddr_un address;
    socklen_t address_len; /* 0: not supervised */
    unsigned long busy_sent_us;
    unsigned long alive_interval_us; /* 0: no watchdog */
    unsigned long alive_due_us;
} supervisor;

/* Returns false unless path starts with '/', or with '@' for an abstract socket name. */
static bool address_from(const char *path)
{
    struct sockaddr_un *to = &supervisor.address;
    size_t len = strlen(path);
    if ((path[0] != '/' && path[0] != '@') || len < 2 || len >= sizeof(to->sun_path))
        return false;
    *to = (struct sockaddr_un){.sun_family = AF_UNIX};
    memcpy(to->sun_path, path, len);
    if (path[0] == '@')
        to->sun_path[0] = '\0';
    supervisor.address_len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
    return true;
}

/* Never blocks: a supervisor that does not read must not stall the node. */
static void notify(const char *state)
{
    if (supervisor.address_len == 0)
        return;
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    const struct sockaddr *to = (const struct sockaddr *)&supervisor.address;
    if (fd < 0 || sendto(fd, state, strlen(state), MSG_NOSIGNAL, to, supervisor.address_len) < 0)
        log_warning("Cannot send '%s' to systemd: %s", state, strerror(errno));
    if (fd >= 0)
        close(fd);
}

/* Returns the watchdog's timeout, or 0 if there is none for this process (sd_watchdog_enabled(3)).
 */
static unsigned long watchdog_timeout_us(void)
{
    const char *timeout = getenv("WATCHDOG_USEC"), *pid = getenv("WATCHDOG_PID");
    if (timeout == NULL || (pid != NULL && strtol(pid, NULL, 10) != getpid()))
        return 0;
    return strtoul(timeout, NULL, 10);
}

bool supervisor_begin(int mode, char note[SUPERVISOR_NOTE_SIZE])
{
    const char *path = getenv("NOTIFY_SOCKET");
    note[0] = '\0';
    supervisor.address_len = 0;
    supervisor.busy_sent_us = 0;
    supervisor.alive_interval_us = watchdog_timeout_us() / 4;
    supervisor.alive_due_us = 0;
    if (mode == SUPERVISED_UPSTART)
        snprintf(note, SUPERVISOR_NOTE_SIZE,
                 "supervised upstart: upstart is not supported and will not be notified");
    if (mode != SUPERVISED_SYSTEMD && mode != SUPERVISED_AUTO)
        return false;
    if (path != NULL && address_from(path))
        return true;
    if (mode == SUPERVISED_SYSTEMD || path != NULL)
        snprintf(note, SUPERVISOR_NOTE_SIZE,
                 "supervised: NOTIFY_SOCKET %s, so systemd will not be notified when the node is "
                 "ready; the unit needs Type=notify",
                 path == NULL ? "is not set" : "is not a socket address");
    return false;
}

void supervisor_ready(void)
{
    supervisor.busy_sent_us = 0;
    notify("READY=1\n" SERVING);
}

void supervisor_serving(void)
{
    if (supervisor.busy_sent_us != 0)
        notify(SERVING);
    supervisor.busy_sent_us = 0;
}

void supervisor_busy(unsigned long now_us, const char *status)
{
    char text[128];
    if (supervisor.address_len == 0 ||
        (supervisor.busy_sent_us != 0 && now_us - supervisor.busy_sent_us < SUPERVISOR_BUSY_US))
        return;
    supervisor.busy_sent_us = now_us;
    snprintf(text, sizeof(text), "EXTEND_TIMEOUT_USEC=%d\nSTATUS=%s", BUSY_LASTS_US, status);
    notify(text);
}

void supervisor_alive(unsigned long now_us)
{
    if (supervisor.alive_interval_us == 0 || now_us < supervisor.alive_due_us)
        return;
    supervisor.alive_due_us = now_us + supervisor.alive_interval_us;
    notify("WATCHDOG=1");
}

void supervisor_stopping(void)
{
    notify("STOPPING=1\nSTATUS=Shutting down");
}
