/* The life of a process. */
#include <getopt.h>
#include "kernel.h"

static struct process *running[PROCESSES_MAX];
unsigned tiny_thresholds; /* for the node's libraries that the simulator itself links */

struct process *process_new(struct host *host, const char *name)
{
    static int pid = 100;
    struct process *p = calloc(1, sizeof(*p));
    while (running[p->slot] != NULL)
        CHECK(++p->slot < PROCESSES_MAX);
    running[p->slot] = p;
    p->host = host;
    p->pid = pid++;
    p->status = STATUS_RUNNING;
    p->rcu_phase = 1;
    p->heap = heap_new(p->slot);
    snprintf(p->name, sizeof(p->name), "%s", name);
    return p;
}

void process_end(struct process *p, int status)
{
    for (struct thread *t; (t = p->threads) != NULL; free(t)) {
        timer_cancel(&t->timer);
        p->threads = t->next;
    }
    for (int fd = 0; fd < FILES_MAX; fd++)
        if (p->files[fd] != NULL)
            file_close(p, fd);
    heap_free(p->heap);
    p->status = status;
    running[p->slot] = NULL;
}

void os__exit(int status)
{
    current->process->status = status;
    current->process->exiting = true;
    thread_leave();
}

void os_exit(int status)
{
    fflush(*(FILE **)image_symbol(current->process->image, "stdout"));
    os__exit(status);
}

static void *process_main(void *arg)
{
    struct process *p = arg;
    int (*main_function)(int argc, char **argv) = image_symbol(p->image, "main");
    int argc = 0;
    while (p->argv[argc] != NULL)
        argc++;
    optind = 0; /* libc's, which all processes share; none is preempted while it parses options */
    int status = main_function(argc, p->argv);
    if (status == EXIT_SUCCESS)
        heap_check_leaks(p);
    os_exit(status);
    return NULL;
}

static char **words_copy(const char *const *words)
{
    size_t count = 0;
    while (words != NULL && words[count] != NULL)
        count++;
    char **copy = calloc(count + 1, sizeof(*copy));
    while (count-- > 0)
        copy[count] = strdup(words[count]);
    return copy;
}

struct process *process_start(const struct process_options *options)
{
    CHECK(!options->host->off);
    struct process *p = process_new(options->host, options->name);
    p->image = image_reset(p->slot);
    p->argv = words_copy(options->argv);
    p->env = words_copy(options->env);
    p->on_command = options->on_command;
    *(bool *)image_symbol(p->image, "work_tiny_slices") = options->tiny_slices;
    *(unsigned *)image_symbol(p->image, "tiny_thresholds") = options->tiny_thresholds;
    *(unsigned *)image_symbol(p->image, "view_item_us") = options->view_item_us;
    console_open(p);
    snprintf(thread_new(p, process_main, p)->name, sizeof(p->threads->name), "main");
    return p;
}

int process_status(const struct process *p)
{
    return p->status;
}

void process_kill(struct process *p)
{
    if (p->status == STATUS_RUNNING)
        process_end(p, STATUS_KILLED);
}

void process_terminate(struct process *p)
{
    p->pending_signals = 1;
    process_notify(p);
}

void process_pause(struct process *p, uint64_t ns)
{
    p->paused_until_ns = now_ns + ns;
}

void process_resume(struct process *p)
{
    for (struct thread *t = p->threads; t != NULL && p->paused_until_ns > now_ns; t = t->next)
        if (t->timer.place != 0 && t->timer.due_ns >= p->paused_until_ns)
            timer_arm(&t->timer, now_ns);
    p->paused_until_ns = 0;
}

void host_power_cut(struct host *host)
{
    host->off = true;
    for (unsigned i = 0; i < PROCESSES_MAX; i++)
        if (running[i] != NULL && running[i]->host == host)
            process_kill(running[i]);
    sockets_forget(host);
    disk_power_cut(host->disk);
}

char *os_getenv(const char *name)
{
    size_t len = strlen(name);
    for (char **entry = current->process->env; *entry != NULL; entry++)
        if (strncmp(*entry, name, len) == 0 && (*entry)[len] == '=')
            return *entry + len + 1;
    return NULL;
}

pid_t os_getpid(void)
{
    return current->process->pid;
}
