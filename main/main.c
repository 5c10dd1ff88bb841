/* The process from start to end: configuration, background, log, the machine, the control thread,
 * and the same in reverse. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "acceptor.h"
#include "aof_move.h"
#include "aof_resume.h"
#include "aof_rewrite.h"
#include "aof_unread.h"
#include "aof_watch.h"
#include "barrier_hold.h"
#include "boot_aof.h"
#include "boot_load.h"
#include "boot_restore.h"
#include "clock.h"
#include "cluster_host.h"
#include "cluster_secret.h"
#include "cluster_tool.h"
#include "commit.h"
#include "config.h"
#include "config_apply.h"
#include "config_durability.h"
#include "config_file.h"
#include "config_kernel.h"
#include "config_log.h"
#include "config_trace.h"
#include "control.h"
#include "crash_report.h"
#include "doctor.h"
#include "keyhash.h"
#include "last_save.h"
#include "link_stream.h"
#include "listeners.h"
#include "lockout.h"
#include "log.h"
#include "log_output.h"
#include "system_log.h"
#include "machine.h"
#include "machine_addresses.h"
#include "machine_autoconf.h"
#include "machine_capture.h"
#include "machine_kernel.h"
#include "machine_shared.h"
#include "metrics.h"
#include "numa_policy.h"
#include "old_files.h"
#include "persistence_worker.h"
#include "process.h"
#include "qsbr.h"
#include "rdb_file_writer.h"
#include "rdb_save.h"
#include "reload_aof.h"
#include "replication_host.h"
#include "reset_guard.h"
#include "resources.h"
#include "resync_progress.h"
#include "rng.h"
#include "script_running.h"
#include "http_routes.h"
#include "start_guard.h"
#include "supervisor.h"
#include "usage.h"
#include "work.h"
#include "work_dir.h"

#define FILES_AT_START 2048 /* local_listeners.c raises the limit further, for maxclients */
/* A shutdown waits this long for the check of the AOF's files, which a slow disk can delay. */
#define AOF_CHECK_WAIT_US 1000000

struct run {
    struct machine *machine;
    struct control *control;
    struct mailbox *lcore_mail[LCORES_MAX];
    struct boot_load boot;
    struct boot_aof aof; /* with appendonly, instead */
    struct reload_aof reload;
    struct resync_progress resyncs;
    bool no_data;        /* what there is could not be loaded */
    bool serves;         /* all data is there */
    bool saves_last;     /* before the end */
    bool locks_out;      /* lockout_warning has been logged and still applies */
    bool bus_exposed;    /* the same for the warning about the cluster bus */
    uint64_t aof_check_until_us; /* 0: this shutdown has not requested the check yet */
    uint64_t dir_changes;        /* the last work_dir_changes() that was handled */
};

static int fail(const char *text)
{
    fprintf(stderr, "slotwire: %s\n", text);
    return EXIT_FAILURE;
}

/* With the place in the configuration of the directive that text names. */
static int fail_placed(const struct config_trace *trace, const char *text)
{
    char place[CONFIG_PLACE_SIZE], whole[CONFIG_PLACE_SIZE + CONFIG_FILE_ERROR_SIZE];
    snprintf(whole, sizeof(whole), "%s%s", config_trace_place(trace, text, place), text);
    /* Once the log is open, it is told too. */
    if (config_get() != NULL &&
        (config_get()->logfile[0] != '\0' || log_is_structured() || system_log_is_open()))
        log_warning("%s", whole);
    return fail(whole);
}

/* ---- configuration ---- */

/* True: the process is done already. */
static bool answer_question(int argc, char **argv)
{
    if (argc != 2)
        return false;
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0)
        usage_print();
    else if (strcmp(argv[1], "--help-all") == 0)
        usage_print_all();
    else if (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "-v") == 0)
        printf("slotwire %s (commit %s%s)\n", SLOTWIRE_VERSION, version_commit.hash,
               version_commit.dirty ? "-dirty" : "");
    else
        return false;
    return true;
}

/* NULL: told already. path: of the file, absolute, or empty. */
static struct config *configuration_read(int argc, char **argv, struct config_trace *trace,
                                         char path[PATH_MAX])
{
    char err[CONFIG_FILE_ERROR_SIZE];
    struct config *config = config_new();
    bool has_file = argc > 0 && strncmp(argv[0], "--", 2) != 0;
    path[0] = '\0';
    bool loaded = !has_file || config_file_load(config, argv[0], trace, err);
    if (loaded && has_file && strcmp(argv[0], "-") != 0 && realpath(argv[0], path) == NULL)
        path[0] = '\0';
    loaded = loaded && config_args_load(config, argc - has_file, argv + has_file, trace, err);
    if (loaded && config_validate(config, err) && machine_check(config, err))
        return config;
    if (loaded)
        fail_placed(trace, err);
    else
        fprintf(stderr, "%s\n", err);
    config_free(config);
    return NULL;
}

static void note_add(void *trace, const char *note)
{
    config_trace_note(trace, note);
}

static void warnings_add(const struct config *config, struct config_trace *trace)
{
    machine_warn(config, note_add, trace);
    if (lockout_at_startup(config))
        config_trace_note(trace, lockout_warning);
}

static void note_print(const char *note)
{
    puts(note);
}

static void note_log(const char *note)
{
    log_line(strncmp(note, "WARNING", 7) == 0 ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE, "%s", note);
}

/* ---- what the control thread tells ---- */

static void on_save(void *arg, struct last_save *save)
{
    struct run *run = arg;
    run->saves_last = !save->over;
    save->mail.run = rdb_last_save;
    mail_post(&run->machine->lcores[0]->worker.mailbox, &save->mail);
}

static const char *on_script(void *arg)
{
    struct node *node = &((struct run *)arg)->machine->node;
    const char *busy = work_busy(node);
    return busy ? busy : script_running_any(node) ? "" : NULL;
}

static void on_hold(void *arg, bool hold)
{
    barrier_hold_clients(&((struct run *)arg)->machine->node, hold);
}

/* The files may have been deleted since their last periodic check. */
static bool aof_check_is_pending(struct run *run)
{
    struct aof *aof = run->machine->node.persistence->aof;
    if (run->aof_check_until_us == 0) {
        run->aof_check_until_us = clock_now_us() + AOF_CHECK_WAIT_US;
        aof_watch_request(aof);
    }
    return aof_watch_is_pending(aof) && clock_now_us() < run->aof_check_until_us;
}

/* A replica gets its data again, but would not start from files that are half restored. */
static bool replica_awaits_aof(struct node *node)
{
    return aof_is_restoring(node->persistence->aof) && !aof_fails(node) &&
           load_state_get(&node->load) == LOAD_NONE;
}

static enum control_end_file on_file(void *arg)
{
    struct run *run = arg;
    struct node *node = &run->machine->node;
    if (!run->serves || !config_get()->appendonly)
        return CONTROL_FILE_WHOLE;
    if (aof_check_is_pending(run))
        return CONTROL_FILE_CHECKS;
    bool fails = aof_fails(node);
    bool is_replica = atomic_load_explicit(&node->follows, memory_order_relaxed);
    if ((aof_is_whole(node) && !fails) || (is_replica && !replica_awaits_aof(node)))
        return CONTROL_FILE_WHOLE;
    run->saves_last = !fails;
    if (fails && !atomic_load_explicit(&node->persistence->aof->opened, memory_order_acquire))
        return CONTROL_FILE_CLOSED;
    return fails ? CONTROL_FILE_FAILED : CONTROL_FILE_GROWS;
}

static void on_stays(void *arg)
{
    struct run *run = arg;
    run->saves_last = false;
    run->aof_check_until_us = 0;
}

static enum admin_outcome on_load_file(void *arg, struct admin_request *request)
{
    struct run *run = arg;
    return reload_aof_request(&run->reload, request);
}

/* Called after CONFIG SET, and on each tick to catch ACL SETUSER and ACL LOAD. */
static void warn_of_new_lockout(struct run *run)
{
    bool locks_out = lockout_is_active();
    if (locks_out && !run->locks_out)
        log_warning("%s", lockout_warning);
    run->locks_out = locks_out;
}

static void warn_of_exposed_bus(struct run *run)
{
    bool exposed = cluster_bus_is_exposed(config_get());
    if (exposed && !run->bus_exposed)
        log_warning(
            "WARNING: this node has a password, but its cluster bus is open. A host that "
            "can connect to the bus can take over slots and learn masterauth. Set "
            "cluster-secret-file, or tls-cluster and tls-replication with tls-expected-peer-name");
    run->bus_exposed = exposed;
}

/* A replica does not log its clients' writes, but an AOF rewrite stores them. */
static void writable_replica_check(const struct run *run)
{
    if (!config_get()->replica_read_only)
        aof_resume_forbid(&run->machine->node);
}

static void on_configured(void *arg)
{
    aof_dir_check(((struct run *)arg)->machine->node.persistence->aof);
    work_dir_rdb_set(config_get()->db_filename);
    writable_replica_check(arg);
    warn_of_new_lockout(arg);
    resources_check_maxmemory(config_get()->maxmemory_bytes);
    machine_addresses_follow(((struct run *)arg)->machine);
    machine_shared_follow_listeners(((struct run *)arg)->machine, ((struct run *)arg)->control);
}

static bool on_will_save(void *arg, const struct config *config)
{
    work_dir_name_store();
    return aof_dir_prepare(((struct run *)arg)->machine->node.persistence->aof, config);
}

static void on_settled(void *arg)
{
    machine_addresses_disconnect_removed(((struct run *)arg)->machine);
}

static void on_stopping(void *arg, const char *why)
{
    struct run *run = arg;
    if (run->serves && config_get()->appendonly && !aof_is_whole(&run->machine->node))
        log_warning("The append-only file does not contain the current dataset, because its "
                    "rewrite has not finished. The next start will load older data");
    work_dir_watch_stop();
    machine_shared_follow_listeners(run->machine, run->control); /* they are closed */
    supervisor_stopping();
    reset_guard_stopping();
    run->aof.stopping = true;
    for (unsigned i = 0; i < run->machine->lcore_count; i++)
        lcore_stop(run->machine->lcores[i]);
    machine_capture_stop(run->machine);
}

static bool on_stopped(void *arg)
{
    struct run *run = arg;
    bool stopped = machine_capture_stopped(run->machine);
    for (unsigned i = 0; i < run->machine->lcore_count; i++)
        stopped &= atomic_load_explicit(&run->machine->lcores[i]->stopped, memory_order_acquire);
    return stopped;
}

/* A script that advances is not a hang: SCRIPT KILL can end it without a restart's data loss. */
static bool is_hung(struct run *run, uint64_t now_us)
{
    const uint64_t recent_us = now_us > 1000000 ? now_us - 1000000 : 0;
    bool stalled = false;
    for (unsigned i = 0; i < run->machine->lcore_count; i++)
        stalled |= run->machine->heart_stopped[i];
    return stalled && run->serves && !run->saves_last &&
           !script_running_advanced(&run->machine->node, recent_us);
}

/* The RDB file is lost with dir. If dir cannot be restored, the save fails as on a bad disk. */
static void dir_loss_follow(struct run *run)
{
    uint64_t changes = work_dir_changes();
    if (!run->serves || changes == run->dir_changes)
        return;
    run->dir_changes = changes;
    struct rdb_saves *saves = run->machine->node.persistence->rdb_saves;
    bool had_file =
        run->boot.size > 0 || atomic_load_explicit(&saves->count, memory_order_relaxed) > 0;
    if (config_get()->save[0] || had_file)
        atomic_store_explicit(&saves->scheduled, true, memory_order_relaxed);
}

static void on_tick(void *arg, uint64_t now_us)
{
    struct run *run = arg;
    machine_watch(run->machine, now_us);
    machine_addresses_tick(run->machine, now_us);
    machine_shared_follow_listeners(run->machine, run->control); /* one may have been retried */
    if (!run->no_data)
        machine_shared_tick(run->machine, now_us);
    boot_aof_tick(&run->aof, now_us);
    reload_aof_tick(&run->reload, now_us);
    config_apply_dir_follow();
    dir_loss_follow(run);
    resync_progress_tick(&run->resyncs, &run->machine->node.repl, now_us);
    crash_report_configuration(config_get());
    warn_of_new_lockout(run);
    warn_of_exposed_bus(run);
    if (!is_hung(run, now_us))
        supervisor_alive(now_us);
    if (!run->serves || run->saves_last)
        supervisor_busy(now_us, run->serves ? "Saving the data" : "Loading the data");
    else if (machine_autoconf_waits(run->machine))
        supervisor_busy(now_us, "Waiting for a DHCP lease");
    else
        supervisor_serving();
}

static void leave(void)
{
    eal_abandon();
    if (config_get()->unixsocket[0] != '\0')
        unix_listen_abandon(config_get()->unixsocket);
    process_pidfile_remove();
}

/* The start is abandoned where it stands: somewhere in machine_build(). */
static void on_left(void *arg, const char *why)
{
    log_warning("Received %s while starting, exiting...", why);
    reset_guard_stopping();
    leave();
}

static void ready(struct run *run)
{
    machine_shared_attach(run->machine);
    run->serves = true;
    log_notice("Ready to accept connections");
    process_ready();
    supervisor_ready();
}

/* Clients have been refused up to here. A replica's full resync, which also sets the load state,
 * cannot start before a later iteration of the control loop. */
static void loading_end(struct run *run, const struct control_data *data)
{
    if (control_loaded(run->control, data))
        load_state_set(&run->machine->node.load, LOAD_NONE);
}

static void on_loaded(void *arg, const struct rdb_load_info *info)
{
    struct run *run = arg;
    const struct control_data data = {
        .replid = info->repl_id,
        .offset = info->repl_offset,
        .history = info->history,
        .is_snapshot = !run->aof.begun || run->aof.only_seed};
    loading_end(run, &data);
    ready(run);
}

/* DEBUG LOADAOF puts the data away, and has it again. */
static void on_reload(void *arg, bool over)
{
    struct run *run = arg;
    run->serves = over;
    if (over)
        loading_end(run, &(struct control_data){.replid = "", .offset = -1});
    else
        control_loads_anew(run->control);
}

static void on_not_loaded(void *arg)
{
    struct run *run = arg;
    run->no_data = true;
    control_stop(run->control, "no data");
}

static bool has_other_copy(void *arg)
{
    return control_has_other_copy(((struct run *)arg)->control);
}

/* ---- the machine ---- */

static void report(struct machine *m)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    if (out == NULL)
        return;
    if (m->port != NULL)
        report_write(m->port, &m->eal, out);
    else
        machine_kernel_report(m, out);
    fprintf(out, "keyspace: %s\n", numa_policy_describe((char[NUMA_POLICY_TEXT_SIZE]){0}));
    fclose(out);
    bool has_file = config_get()->logfile[0] != '\0';
    if (has_file || !log_is_structured()) {
        fputs(text, stdout);
        fflush(stdout);
    }
    if (has_file || log_is_structured()) {
        for (char *line = strtok(text, "\n"); line != NULL; line = strtok(NULL, "\n"))
            log_notice("%s", line);
    }
    free(text);
}

static void machine_name_files(struct machine *m, const char *config_path)
{
    ssize_t len = readlink("/proc/self/exe", m->node.executable, sizeof(m->node.executable) - 1);
    m->node.executable[len > 0 ? len : 0] = '\0';
    snprintf(m->node.config_file, sizeof(m->node.config_file), "%.*s",
             (int)sizeof(m->node.config_file) - 1, config_path);
}

static enum boot_load_begun data_load(struct run *run)
{
    run->boot = (struct boot_load){.node = &run->machine->node,
                                   .control = control_mailbox(run->control),
                                   .loaded = on_loaded,
                                   .failed = on_not_loaded,
                                   .arg = run,
                                   .base_fd = -1};
    rdb_writer_leftovers_remove(config_get()->db_filename);
    enum boot_restored restored = boot_restore(config_get(), supervisor_busy);
    if (restored == BOOT_RESTORE_FAILED)
        return BOOT_LOAD_FAILED;
    if (restored == BOOT_RESTORED)
        control_restores(run->control);
    char finding[AOF_ERROR_SIZE];
    enum aof_unread unread = aof_unread_find(config_get(), ".", finding);
    if (unread != AOF_UNREAD_NONE)
        log_warning("%s%s", finding, unread == AOF_UNREAD_CONFLICT ? ". Exiting." : "");
    if (unread == AOF_UNREAD_CONFLICT)
        return BOOT_LOAD_FAILED;
    aof_warn_other_names(config_get());
    writable_replica_check(run);
    if (!config_get()->appendonly)
        return boot_load_begin(&run->boot);
    run->aof = (struct boot_aof){.node = &run->machine->node,
                                 .control = run->boot.control,
                                 .loaded = on_loaded,
                                 .failed = on_not_loaded,
                                 .has_other_copy = has_other_copy,
                                 .arg = run,
                                 .rdb_is_foreign = unread == AOF_UNREAD_OLDER_RDB};
    return boot_aof_begin(&run->aof);
}

static int machine_run(struct machine *m, struct control *control, struct run *run)
{
    report(m);
    log_notice("%s", config_durability_text(config_get()));
    for (unsigned i = 0; i < m->lcore_count; i++)
        run->lcore_mail[i] = &m->lcores[i]->worker.mailbox;
    control_lcores_set(control, run->lcore_mail, m->lcore_count);
    run->control = control;
    machine_shared_follow_listeners(m, control);
    run->locks_out = lockout_is_active(); /* already logged with the configuration's notes */
    warn_of_exposed_bus(run);
    run->reload = (struct reload_aof){.node = &m->node,
                                      .control = control_mailbox(control),
                                      .files = &run->aof,
                                      .notify = on_reload,
                                      .failed = on_not_loaded,
                                      .arg = run};
    enum boot_load_begun begun = data_load(run);
    if (begun == BOOT_LOAD_FAILED)
        return EXIT_FAILURE;
    start_guard_end();
    log_start();
    if (!work_dir_watch_start())
        log_warning(
            "Cannot start the thread that checks dir. Its loss is noticed at the next save");
    if (begun == BOOT_LOAD_NONE)
        control_no_file(control);
    machine_launch(m);
    if (begun == BOOT_LOAD_NONE)
        ready(run);
    else
        control_loading(control);
    control_run(control);
    reload_aof_drop(&run->reload);
    if (on_stopped(run) && (boot_load_goes_on(&run->boot) || boot_aof_goes_on(&run->aof))) {
        log_notice("slotwire is now ready to exit, bye bye...");
        leave(); /* its thread and what it has made go with the process */
        log_close();
        _exit(EXIT_SUCCESS);
    }
    if (on_stopped(run)) {
        machine_halt(m, control);
        control_halted(control);
        aof_resume_prepare(&m->node, control_resume_id(control));
        return EXIT_SUCCESS;
    }
    /* Nothing may be freed under a thread that still runs. */
    log_warning("An lcore or the packet capture writer did not stop in time; exiting without "
                "waiting for it");
    process_pidfile_remove();
    log_close();
    _exit(EXIT_FAILURE);
}

static void secrets_set(void)
{
    uint64_t seed;
    random_secret(&seed, sizeof(seed));
    key_hash_seed_set(seed);
}

static struct machine machine;

static int node_run(const char *config_path, struct config_trace *trace)
{
    static struct run run = {.machine = &machine};
    static struct cluster_seat seat = {.machine = &machine};
    static struct http_routes routes = {.machine = &machine, .has_loaded = &run.serves};
    char err[MACHINE_ERROR_SIZE];
    bool clustered = config_get()->cluster_enabled, has_port = config_has_port(config_get());
    struct cluster_host host = clustered ? cluster_host_make(&seat) : (struct cluster_host){0};
    struct repl_host replication = replication_host_make(&machine);
    struct control_options options = {.config_path = config_path,
                                      .local_lcore_run = listeners_accept_socket,
                                      .link_lcore_run = link_stream_mail,
                                      .end = {on_save, on_script, on_hold, on_file, on_stays},
                                      .load_file = on_load_file,
                                      .configured = on_configured,
                                      .will_save = on_will_save,
                                      .settled = on_settled,
                                      .stopping = on_stopping,
                                      .stopped = on_stopped,
                                      .tick = on_tick,
                                      .cluster = clustered ? &host : NULL,
                                      .replication = &replication,
                                      .arg = &run,
                                      .capture = has_port ? &machine_capture_ops : NULL,
                                      .capture_arg = &machine,
                                      .http = &routes.http};
    static_assert(MACHINE_ERROR_SIZE >= AOF_ERROR_SIZE, "err is passed on");
    if (!old_files_convert(config_get(), err))
        return fail_placed(trace, err);
    struct control *control = control_new(&options, err);
    if (control == NULL)
        return fail_placed(trace, err);
    cluster_seat_connect(&seat, control);
    routes.control = control;
    http_routes_init(&routes);
    machine_name_files(&machine, config_path);
    int status = EXIT_FAILURE;
    if (start_guard_begin(on_left, NULL, err, sizeof(err)) &&
        machine_build(&machine, control_mailbox(control), err))
        status = machine_run(&machine, control, &run);
    else
        fail_placed(trace, err);
    start_guard_end();
    /* Its lcores' last mail goes to the control thread's mailbox. */
    if (status == EXIT_SUCCESS)
        machine_destroy(&machine);
    control_free(control);
    return run.no_data ? EXIT_FAILURE : status;
}

/* From the process's set-up on: what the configuration names is made, and removed in the end. */
static int process_run(struct config *config, const char *path, struct config_trace *trace)
{
    char err[CONFIG_APPLY_ERROR_SIZE], port_err[MACHINE_ERROR_SIZE];
    process_files_limit(FILES_AT_START);
    clock_init();
    metrics_attach(LCORES_MAX - 1);
    config_publish(config);
    work_dir_rdb_set(config->db_filename);
    bool guarded = machine_guard(&machine, config, port_err);
    crash_report_begin();
    crash_report_configuration(config);
    secrets_set();
    config_trace_notes(trace, note_log);
    if (!process_pidfile_write(config->pidfile, err, sizeof(err)))
        log_warning("%s", err);
    qsbr_register();
    int status = guarded ? node_run(path, trace) : fail_placed(trace, port_err);
    reset_guard_end();
    process_pidfile_remove();
    if (status == EXIT_SUCCESS)
        log_notice("slotwire is now ready to exit, bye bye...");
    else if (!log_is_on())
        (void)fail("exiting after an error. With a loglevel other than 'nothing', the log shows it");
    log_close();
    return status;
}

/* What the start would refuse (false: err), and tell. */
static bool start_test(const struct config *config, struct config_trace *trace,
                       char err[CONFIG_APPLY_ERROR_SIZE])
{
    char note[CONFIG_APPLY_ERROR_SIZE];
    if (!config_apply_test(config, err))
        return false;
    if (!config_apply_test_pidfile(config, note))
        config_trace_note(trace, note);
    return true;
}

static int config_test(struct config *config, struct config_trace *trace)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    static_assert(sizeof(err) >= AOF_ERROR_SIZE);
    bool good = start_test(config, trace, err) &&
                aof_unread_find(config, config->dir, err) != AOF_UNREAD_CONFLICT;
    config_trace_notes(trace, note_print);
    config_free(config);
    if (!good)
        return fail_placed(trace, err);
    puts("The configuration is fine. (Not checked: the network port, available memory, the contents "
         "of the data files, and whether the addresses and sockets are in use.)");
    return EXIT_SUCCESS;
}

/* True: done, or not wanted. Who is supervised stays where it is. */
static bool background(const struct config *config, struct config_trace *trace, char *err,
                       size_t err_size)
{
    char note[SUPERVISOR_NOTE_SIZE];
    bool supervised = supervisor_begin(config->supervised, note);
    if (note[0] != '\0')
        config_trace_note(trace, note);
    return !config->daemonize || supervised || process_background(err, err_size);
}

static int config_run(int argc, char **argv, bool test_only, struct config_trace *trace)
{
    char path[PATH_MAX];
    char err[CONFIG_APPLY_ERROR_SIZE];
    struct config *config = configuration_read(argc, argv, trace, path);
    if (config == NULL)
        return EXIT_FAILURE;
    warnings_add(config, trace);
    if (test_only)
        return config_test(config, trace);
    config_args_hide(argc, argv);
    if (!background(config, trace, err, sizeof(err)) || !config_apply_boot(config, err)) {
        config_free(config);
        return fail_placed(trace, err);
    }
    return process_run(config, path, trace);
}

/* The words behind "doctor": none, or a node's configuration. */
static int doctor(int argc, char **argv, struct config_trace *trace)
{
    static const struct doctor_files files = {.root = "", .query_link = doctor_query_link};
    char path[PATH_MAX], place[CONFIG_PLACE_SIZE], err[CONFIG_APPLY_ERROR_SIZE];
    char refused[CONFIG_PLACE_SIZE + CONFIG_APPLY_ERROR_SIZE] = "";
    if (argc == 1 && (strcmp(argv[0], "--help") == 0 || strcmp(argv[0], "-h") == 0)) {
        fputs(doctor_usage, stdout);
        return DOCTOR_OK;
    }
    struct config *config = argc > 0 ? configuration_read(argc, argv, trace, path) : NULL;
    if (argc > 0 && config == NULL)
        return DOCTOR_MISUSED;
    if (config != NULL)
        warnings_add(config, trace);
    if (config != NULL && !start_test(config, trace, err))
        snprintf(refused, sizeof(refused), "%s%s", config_trace_place(trace, err, place), err);
    enum doctor_outcome outcome = doctor_run(&files, config, trace, refused);
    if (config != NULL)
        resources_print_capabilities(config->nic, (uint16_t)config->mtu);
    config_free(config);
    return (int)outcome;
}

int main(int argc, char **argv)
{
    version_commit = commit_built;
    if (argc > 1 && strcmp(argv[1], "cluster") == 0)
        return cluster_tool_main(argc - 1, argv + 1);
    if (argc > 1 && strcmp(argv[1], "doctor") == 0) {
        struct config_trace *trace = config_trace_new();
        int outcome = doctor(argc - 2, argv + 2, trace);
        config_trace_free(trace);
        return outcome;
    }
    control_signals_setup();
    if (answer_question(argc, argv))
        return EXIT_SUCCESS;
    bool test_only = argc > 1 && strcmp(argv[1], "--test-config") == 0;
    struct config_trace *trace = config_trace_new();
    int status = config_run(argc - 1 - test_only, argv + 1 + test_only, test_only, trace);
    config_trace_free(trace);
    return status;
}
