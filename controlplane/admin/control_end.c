#include "control_end.h"
#include <stdio.h>
#include <string.h>
#include "clock.h"
#include "cluster_shell.h"
#include "config.h"
#include "control.h"
#include "control_serve.h"
#include "log.h"
#include "replication_shell.h"

/* Most ends have begun by then; of the others the log says what they wait for. */
#define TELL_US 200000

static const char failed[] = "ERR Errors trying to SHUTDOWN. Check logs.";

static enum admin_outcome refuse(struct admin_request *request, const char *error)
{
    snprintf(request->error, sizeof(request->error), "%s", error);
    return ADMIN_DONE;
}

static struct admin_request *asker_take(struct control_end *end)
{
    struct admin_request *asker = end->askers;
    if (asker)
        end->askers = asker->next;
    return asker;
}

static void askers_refuse(struct control_end *end, const char *error)
{
    for (struct admin_request *asker; (asker = asker_take(end)) != NULL;) {
        (void)refuse(asker, error);
        admin_request_answer(asker);
    }
}

static void leave(struct control_server *server)
{
    struct control_end *end = &server->end;
    for (struct admin_request *asker; (asker = asker_take(end)) != NULL;)
        admin_request_free(asker);
    end->stage = CONTROL_END_NONE;
    control_stop(server->control, end->why);
}

static void stay(struct control_server *server, const char *error)
{
    struct control_end *end = &server->end;
    if (server->replication != NULL)
        repl_shell_last_over(server->replication);
    if (server->cluster != NULL) {
        cluster_shell_step_down(server->cluster, false);
        cluster_shell_shutdown_set(server->cluster, false);
    }
    end->stage = CONTROL_END_NONE;
    end->signal = NULL;
    if (end->host.stays != NULL)
        end->host.stays(end->arg);
    askers_refuse(end, error);
}

/* ---- its stages ---- */

static void mail_back(struct mail *mail, void *control);

static void order(struct control_end *end, enum control_end_stage stage)
{
    end->stage = stage;
    end->save = (struct last_save){
        .control = end->mailbox, .saved = mail_back, .hold = stage == CONTROL_END_HOLDS};
    end->host.save_order(end->arg, &end->save);
}

static void save_or_leave(struct control_server *server)
{
    if (!server->end.saves) {
        leave(server);
        return;
    }
    log_notice("Saving the final RDB snapshot before exiting.");
    order(&server->end, CONTROL_END_SAVES);
}

/* Writes stand still. */
static void replicas_wait(struct control_server *server)
{
    struct control_end *end = &server->end;
    if (!end->replicas) {
        save_or_leave(server);
        return;
    }
    end->stage = CONTROL_END_WAITS;
    repl_shell_last_ask(server->replication, end->until_us);
    if (repl_shell_behind(server->replication) > 0)
        log_notice("Waiting for replicas before shutting down.");
}

static void mail_back(struct mail *mail, void *control)
{
    struct control_server *server = control;
    struct control_end *end = &server->end;
    /* The script that was not waited for may have ended: replicas are to have what it did. */
    if (end->stage == CONTROL_END_HOLDS || end->stage == CONTROL_END_WAITS) {
        replicas_wait(server);
    } else if (end->stage == CONTROL_END_SAVES && (end->save.ok || end->force)) {
        leave(server);
    } else if (end->stage == CONTROL_END_SAVES) {
        log_warning("Error trying to save the DB, can't exit.");
        stay(server, failed);
    }
}

/* Writes go on. */
static void given_up(struct mail *mail, void *control)
{
    struct control_server *server = control;
    const char *signal = server->end.signal; /* it came meanwhile */
    stay(server, server->end.refusal);
    if (signal)
        control_end_signal(server, signal);
}

static void give_up(struct control_end *end, const char *refusal)
{
    end->stage = CONTROL_END_GIVES_UP;
    end->refusal = refusal;
    end->signal = NULL;
    if (end->at_once)
        end->host.writes_hold(end->arg, false);
    end->give_up = (struct last_save){.control = end->mailbox, .saved = given_up, .over = true};
    end->host.save_order(end->arg, &end->give_up);
}

/* ---- from time to time ---- */

static void busy(struct control_end *end, const char *error)
{
    log_notice("Shutdown refused: a script is busy. SHUTDOWN NOSAVE does not wait for it.");
    if (end->signal)
        askers_refuse(end, error);
    else
        give_up(end, error);
}

static void tell(struct control_end *end, bool script)
{
    end->tell_us = UINT64_MAX;
    log_notice("Waiting for a %s to finish before shutting down.%s",
               script ? "script" : "long-running command",
               script ? " SHUTDOWN NOSAVE does not wait for it." : "");
}

/* Something keeps writes from standing still. */
static void hold_round(struct control_server *server, uint64_t now_us)
{
    struct control_end *end = &server->end;
    const char *script = end->host.script(end->arg);
    if (script && end->at_once) {
        log_notice("A script is still running: shutting down without waiting for it.");
        end->host.writes_hold(end->arg, true);
        replicas_wait(server);
    } else if (now_us >= end->until_us && !end->saves) {
        leave(server);
    } else if (script && script[0] != '\0' && end->askers) {
        busy(end, script);
    } else if (now_us >= end->tell_us) {
        tell(end, script != NULL);
    }
}

static void replicas_round(struct control_server *server, uint64_t now_us)
{
    unsigned behind = repl_shell_behind(server->replication);
    unsigned complete = repl_shell_complete(server->replication);
    if (behind > 0 && now_us < server->end.until_us)
        return;
    log_notice("%u of %u replicas are in sync when shutting down.", complete, complete + behind);
    save_or_leave(server);
}

/* Or begins anew, while writes do not stand still yet: with other wishes. */
static void hold_or_leave(struct control_server *server)
{
    struct control_end *end = &server->end;
    uint64_t timeout_us = (uint64_t)config_get()->shutdown_timeout_s * 1000000;
    bool writers = end->host.save_order != NULL;
    end->until_us = clock_now_us() + timeout_us;
    end->tell_us = clock_now_us() + TELL_US;
    if (server->replication != NULL && writers)
        repl_shell_last_save(server->replication);
    end->replicas = !end->now && timeout_us > 0 && writers && server->replication != NULL &&
                    repl_shell_leads(server->replication);
    bool waits = end->saves || end->replicas || (end->askers && !end->at_once);
    if (!writers || !waits)
        leave(server);
    else if (end->stage != CONTROL_END_HOLDS)
        order(end, CONTROL_END_HOLDS);
}

static enum control_end_file file_of(const struct control_end *end)
{
    if (end->host.file == NULL || end->at_once || end->force)
        return CONTROL_FILE_WHOLE;
    enum control_end_file file = end->host.file(end->arg);
    if (file == CONTROL_FILE_CLOSED)
        return end->saves ? CONTROL_FILE_WHOLE : CONTROL_FILE_FAILED;
    return file;
}

static void file_round(struct control_server *server)
{
    enum control_end_file file = file_of(&server->end);
    if (file == CONTROL_FILE_WHOLE) {
        hold_or_leave(server);
    } else if (file == CONTROL_FILE_FAILED) {
        log_warning("The append-only file does not contain the whole dataset, can't exit. Use "
                    "SHUTDOWN FORCE to exit anyway.");
        stay(server, failed);
    } else if (file == CONTROL_FILE_GROWS && !server->end.file_awaited) {
        log_notice("Waiting for the AOF rewrite to finish before shutting down.");
        server->end.file_awaited = true;
    }
}

static void file_or_hold(struct control_server *server)
{
    struct control_end *end = &server->end;
    if (end->safe && !end->force && server->cluster && cluster_shell_has_slots(server->cluster)) {
        log_warning("Shutdown refused: SAFE was requested, and this node is a primary with slots. "
                    "Fail over first, or use SHUTDOWN FORCE.");
        stay(server, failed);
    } else if (file_of(end) == CONTROL_FILE_WHOLE) {
        hold_or_leave(server);
    } else {
        end->stage = CONTROL_END_FILE;
        end->file_awaited = false;
    }
}

bool control_end_round(struct control_server *server, uint64_t now_us)
{
    struct control_end *end = &server->end;
    if (end->stage == CONTROL_END_FAILOVER && !cluster_shell_steps_down(server->cluster, now_us))
        file_or_hold(server);
    else if (end->stage == CONTROL_END_FILE)
        file_round(server);
    else if (end->stage == CONTROL_END_HOLDS)
        hold_round(server, now_us);
    else if (end->stage == CONTROL_END_WAITS)
        replicas_round(server, now_us);
    return end->stage >= CONTROL_END_FAILOVER && end->stage <= CONTROL_END_WAITS;
}

/* ---- who asks ---- */

/* words: of enum end_word. A shutdown that is already in progress is past its first stage. */
static void begin(struct control_server *server, const char *why, unsigned words)
{
    struct control_end *end = &server->end;
    bool first = end->stage == CONTROL_END_NONE;
    end->why = why;
    end->now = (words & END_NOW) != 0;
    end->safe = first && (words & END_SAFE);
    if (server->cluster != NULL)
        cluster_shell_shutdown_set(server->cluster, true);
    if (first && server->cluster != NULL &&
        ((words & END_FAILOVER) || (!end->now && cluster_shell_should_leave(server->cluster)))) {
        end->stage = CONTROL_END_FAILOVER;
        cluster_shell_step_down(server->cluster, true);
    } else {
        file_or_hold(server);
    }
}

void control_end_signal(struct control_server *server, const char *why)
{
    struct control_end *end = &server->end;
    const struct config *config = config_get();
    unsigned words = config_end_words(strcmp(why, "SIGINT") == 0 ? config->shutdown_on_sigint
                                                                 : config->shutdown_on_sigterm);
    end->signal = why;
    if (end->stage != CONTROL_END_NONE)
        return;
    log_warning("Received %s scheduling shutdown...", why);
    end->at_once = (words & END_NOSAVE) != 0;
    end->saves =
        end->host.save_order && !end->at_once && ((words & END_SAVE) || config->save[0] != '\0');
    end->force = (words & END_FORCE) != 0;
    begin(server, why, words);
}

static bool has_word(const struct admin_request *request, const char *word)
{
    for (uint32_t i = 0; i < request->word_count; i++) {
        if (slice_equal_word(request->words[i], word))
            return true;
    }
    return false;
}

static enum admin_outcome abort_serve(struct control_server *server, struct admin_request *request)
{
    struct control_end *end = &server->end;
    if (end->stage == CONTROL_END_SAVES)
        return refuse(request, "ERR Shutdown cannot be aborted: the final save has started");
    if (end->stage == CONTROL_END_NONE || end->stage == CONTROL_END_GIVES_UP)
        return refuse(request, "ERR No shutdown in progress.");
    log_notice("Shutdown manually aborted.");
    if (end->stage == CONTROL_END_FAILOVER)
        cluster_shell_step_down(server->cluster, false);
    give_up(end, failed);
    return ADMIN_DONE;
}

enum admin_outcome control_end_serve(struct control_server *server, struct admin_request *request)
{
    struct control_end *end = &server->end;
    bool at_once = has_word(request, "nosave"), force = has_word(request, "force");
    if (has_word(request, "abort"))
        return abort_serve(server, request);
    if (end->stage == CONTROL_END_GIVES_UP)
        return refuse(request, "ERR A previous SHUTDOWN is still being aborted: try again");
    request->next = end->askers;
    end->askers = request;
    bool changes_it = (end->stage == CONTROL_END_HOLDS && at_once) ||
                      (end->stage == CONTROL_END_FILE && (at_once || force));
    if (end->stage != CONTROL_END_NONE && !changes_it)
        return ADMIN_LATER;
    if (end->stage == CONTROL_END_NONE)
        log_warning("User requested shutdown...");
    end->at_once = at_once;
    end->saves = end->host.save_order && has_word(request, "save");
    end->force = force;
    begin(server, "SHUTDOWN",
          (has_word(request, "now") ? END_NOW : 0) | (has_word(request, "safe") ? END_SAFE : 0) |
              (has_word(request, "failover") ? END_FAILOVER : 0));
    return ADMIN_LATER;
}
