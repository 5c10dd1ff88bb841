/* The functions of higher layers that lower layers call for every node of the process. They are
 * global because the threads that load files have no node.
 *
 * upcalls_register() (commands/upcalls_register.h) sets all of them before the first lcore runs.
 * They are read-only afterwards. */
#pragma once

struct function_library;
struct session;
struct worker;

struct upcalls {
    /* Adds the session to its lcore's parse list, unless it is there (SESSION_READABLE). */
    void (*session_wake)(struct session *s);
    /* A session with SESSION_REPLCONF ends. */
    void (*replica_session_ended)(struct session *s);
    /* Called in the write barrier in which a replica has become a primary. */
    void (*promoted)(struct worker *w);
    /* Runs on every lcore when the write pause of a slot migration has ended, to redirect the
     * clients that wait for the slots or subscribe to them. May be NULL. */
    void (*follow_view)(struct worker *w);
    /* Runs the code of each library in the list that has not been inspected yet, so that the names
     * of its functions are known immediately. Any thread; does not yield. With `brief`, an lcore is
     * waiting, and slow libraries are skipped. NULL in a process that only checks a file. */
    void (*functions_inspect)(struct function_library *first, bool brief);
    const struct import_hooks *import;        /* session/clients/import_session.h */
    const struct load_replayer_ops *replayer; /* persistence/load_thread.h */
    const struct saved_script_hooks *scripts; /* persistence/saved_scripts.h */
};

extern struct upcalls upcalls;
