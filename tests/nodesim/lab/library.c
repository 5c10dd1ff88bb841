/* The simulated operating system as a library for the Python modules in this directory, which also
 * call the functions of os.h. Hosts are passed by their index. */
#include <fcntl.h>
#include <stdarg.h>
#include <unistd.h>
#include "disk.h"

/* The same layout as Entry in library.py. */
struct entry {
    const char *path, *data;
    uint64_t inode, len;
    int64_t modified_ns, changed_ns;
    bool is_directory;
};

void on_output(const char *name, const char *line)
{
    char path[4096];
    snprintf(path, sizeof(path), "%s/%s/slotwire.log", getenv("LAB_DIR"), name);
    int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
    dprintf(fd, "%s\n", line);
    close(fd);
}

void fail(const char *kind, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    dprintf(STDOUT_FILENO, "FAILED after %.6f s: %s: ", (double)now_ns / SECONDS, kind);
    vdprintf(STDOUT_FILENO, format, args);
    va_end(args);
    dprintf(STDOUT_FILENO, "\n");
    _exit(EXIT_FAILURE);
}

void lab_begin(uint64_t seed, unsigned cpu_slowness)
{
    os_begin(seed, &(struct os_tuning){.points_per_switch = 50,
                                       .cpu_slowness = cpu_slowness,
                                       .stall_one_in = 500,
                                       .stall_max_ns = 2 * MS,
                                       .latency_ns = 400 * US,
                                       .socket_buffer_bytes = 1 << 18});
}

int64_t lab_wall_ns(void)
{
    return host_wall_ns(&hosts[HOSTS_MAX - 1]);
}

/* ---- processes and faults ---- */

/* A negative index is the clients' host. */
static struct host *host_at(int index)
{
    CHECK(index < HOSTS_MAX - 1);
    return &hosts[index < 0 ? HOSTS_MAX - 1 : index];
}

/* A line "PID ADDRESS COMMAND" for each command that a process on the clients' host has sent. */
static struct text commands;

static void command_record(const struct process *from, const struct host *to, const char *command)
{
    text_printf(&commands, "%d %s %.*s\n", from->pid, to->ip, (int)strcspn(command, "\n"), command);
}

/* Returns the lines from this offset on. */
const char *lab_commands(size_t offset)
{
    return offset < commands.len ? commands.data + offset : "";
}

struct process *lab_start(int host, const char *name, const char *const *argv,
                          const char *const *env)
{
    struct process_options options = {host_at(host), name, argv, .env = env};
    if (host < 0)
        options.on_command = command_record;
    return process_start(&options);
}

int lab_pid(const struct process *p)
{
    return p->pid;
}

void lab_cut(int from, int to, unsigned kind, int by)
{
    struct host *sender = host_at(from);
    unsigned *cuts[] = {sender->cut_to, sender->bus_cut_to, sender->bus_port_cut_to};
    cuts[kind][host_at(to)->index] += (unsigned)by;
}

void lab_delay(int from, int to, unsigned ms)
{
    host_at(from)->latency_to_ns[host_at(to)->index] = ms * MS;
}

void lab_step_clock(unsigned host, int ms)
{
    hosts[host].wall_offset_ns += ms * (int64_t)MS;
}

void lab_fill_disk(unsigned host, bool full)
{
    hosts[host].disk_full = full;
}

void lab_fail_syncs(unsigned host, int error)
{
    hosts[host].sync_error = error;
}

void lab_hang_disk(unsigned host, bool syncs, bool changes)
{
    hosts[host].syncs_hang = syncs;
    hosts[host].changes_hang = changes;
}

void lab_sync_time(unsigned host, unsigned ms)
{
    hosts[host].sync_ns = ms * MS;
}

void lab_power_cut(unsigned host)
{
    host_power_cut(&hosts[host]);
    hosts[host].off = false;
}

struct allocation_schedule *lab_allocations(unsigned host)
{
    return &hosts[host].allocations;
}

/* ---- files ---- */

/* Returns false after the last. */
bool lab_file_get(unsigned host, unsigned index, struct entry *to)
{
    const struct names *names = &hosts[host].disk->current;
    if (index >= names->count)
        return false;
    const struct inode *i = names->list[index].inode;
    *to = (struct entry){names->list[index].path, i->data.data,  i->number,      i->data.len,
                         i->modified_ns,          i->changed_ns, i->is_directory};
    return true;
}

/* Keeps the inode if the path exists. The change is durable. */
void lab_file_put(unsigned host, const struct entry *e)
{
    struct text data = {(char *)e->data, .len = e->len};
    disk_store(&hosts[host], hosts[host].disk, e->path, e->is_directory, &data)->modified_ns =
        e->modified_ns;
}

void lab_file_remove(unsigned host, const char *path)
{
    disk_link(hosts[host].disk, path, NULL, NULL);
    disk_sync_directory(hosts[host].disk, NULL);
}

/* Moves one name, durably. The caller also moves those below a directory. */
void lab_file_rename(unsigned host, const char *from, const char *to)
{
    disk_link(hosts[host].disk, to, disk_find(hosts[host].disk, from), from);
    disk_sync_directory(hosts[host].disk, NULL);
}
