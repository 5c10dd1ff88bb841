/* The configuration: an immutable snapshot, published by RCU. The control thread is the only
 * writer; any registered reader calls config_get() and may use it until its next quiescent state.
 * The table of directives is options.def. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "slice.h"

enum option_flags {
    LIVE = 1 << 0,      /* CONFIG SET takes effect at once */
    FIXED = 1 << 1,     /* only in the file or on the command line */
    SECRET = 1 << 2,    /* never logged */
    ACCEPTED = 1 << 3,  /* a directive of Redis that has no effect here; the help says why */
    ALIAS = 1 << 4,     /* another name: help is the name of the directive it stands for */
    WORDS = 1 << 5,     /* a string of several words, joined by one blank */
    OCTAL = 1 << 7,     /* an integer read and printed in base 8 */
    PROTECTED = 1 << 8, /* CONFIG SET only as enable-protected-configs says */
    EVENTS = 1 << 9,    /* a string of letters of notify_class.h; sets notify_events, too */
    SAVES = 1 << 6,     /* save: pairs of numbers */
    ENDS = 1 << 10,     /* how a signal ends the node: words of enum end_word */
    HIDDEN = 1 << 11,   /* CONFIG GET shows it by its full name only */
    FLOATING = 1 << 12, /* floating-ip: a list of addresses, or changes to it */
    PERCENT = 1 << 13,  /* a memory value, or "5%": CONFIG_PERCENT and the number */
};

/* What shutdown-on-sigterm and shutdown-on-sigint say; 0: default. */
enum end_word {
    END_SAVE = 1 << 0,
    END_NOSAVE = 1 << 1,
    END_NOW = 1 << 2,
    END_FORCE = 1 << 3,
    END_SAFE = 1 << 4,
    END_FAILOVER = 1 << 5,
};
/* text: a value that config_set() has taken. */
unsigned config_end_words(const char *text);

enum client_class { CLIENT_NORMAL, CLIENT_REPLICA, CLIENT_PUBSUB, CLIENT_CLASSES };

struct output_limit {
    uint64_t hard_bytes;
    uint64_t soft_bytes;
    int64_t soft_s;
};

/* Short commands are timed in groups and not measured, unless a threshold of the command logs is
 * below these values. */
#define CONFIG_SHORT_COMMAND_US 1000
#define CONFIG_SHORT_COMMAND_BYTES 8192

struct config {
#define OPT_INT(name, field, def, min, max, flags, help) int64_t field;
#define OPT_MEM(name, field, def, min, max, flags, help) uint64_t field;
#define OPT_BOOL(name, field, def, flags, help) bool field;
#define OPT_ENUM(name, field, def, words, flags, help) int field;
#define OPT_STR(name, field, def, flags, help) char *field;
#define OPT_BYTES(name, field, flags, help) struct slice field;
#define OPT_SPECIAL(name, field, flags, help)
#include "options.def"
#undef OPT_INT
#undef OPT_MEM
#undef OPT_BOOL
#undef OPT_ENUM
#undef OPT_STR
#undef OPT_BYTES
#undef OPT_SPECIAL
    struct output_limit client_output_limit[CLIENT_CLASSES];
    char *renames; /* rename-command: config_rename_next(); never NULL */
    char *users;   /* user: words, a line feed behind each, two behind a user; never NULL */
    uint32_t notify_events;   /* notify-keyspace-events: enum notify_class */
    bool save_given;          /* by the file or the command line */
    bool appendonly_given;    /* the same */
    bool kernel_sockets;      /* nic is "kernel": the node has no DPDK port */
    bool bind_given;          /* otherwise its value depends on nic */
    uint32_t floating_named;  /* bits, by the places in floating_ip: config_floating_named() */
    bool logs_short_commands; /* by config_publish(): see CONFIG_SHORT_COMMAND_US */
    uint64_t version;         /* by config_publish(), ascending; an address may come again */
};

#define CONFIG_PERCENT (UINT64_C(1) << 63)
/* maxmemory-clients in bytes, 128 KB at least: one that nobody could connect with is a mistake; 0:
 * no limit. */
uint64_t config_clients_limit(const struct config *config);

/* A snapshot is due after so many seconds with at least so many changes. */
struct save_point {
    int64_t seconds, changes;
};
/* The next of config->save, where *at begins; false: there is none. */
bool save_point_next(const char **at, struct save_point *point);

/* Of floating-ip, which has them as inet_ntop() does, with a blank between. */
#define FLOATING_IP_MAX 16
/* CONFIG SET has named it since the start: it is here now. Else it is of the file, and may have
 * left while the node was away. */
bool config_floating_named(const struct config *config, const char *address);

/* A string longer than this is refused. */
#define CONFIG_STRING_MAX 65536

enum { CHANNELS_ALLOWED, CHANNELS_REFUSED }; /* acl-pubsub-default */
enum { TLS_AUTH_NO, TLS_AUTH_YES, TLS_AUTH_OPTIONAL };
enum { IDLE_BUSY, IDLE_ADAPTIVE };
enum { SUPERVISED_NO, SUPERVISED_SYSTEMD, SUPERVISED_AUTO, SUPERVISED_UPSTART };
enum { XDP_MODE_AUTO, XDP_MODE_NATIVE, XDP_MODE_GENERIC };
enum { HUGEPAGES_AUTO, HUGEPAGES_YES, HUGEPAGES_NO };
enum {
    POLICY_VOLATILE_LRU,
    POLICY_VOLATILE_LFU,
    POLICY_VOLATILE_RANDOM,
    POLICY_VOLATILE_TTL,
    POLICY_ALLKEYS_LRU,
    POLICY_ALLKEYS_LFU,
    POLICY_ALLKEYS_RANDOM,
    POLICY_NOEVICTION,
    POLICY_VOLATILE_S3FIFO,
    POLICY_ALLKEYS_S3FIFO,
    POLICY_VOLATILE_LRM,
    POLICY_ALLKEYS_LRM
};

/* A copy to change, free or publish; new = the defaults. */
struct config *config_new(void);
struct config *config_copy(const struct config *from);
void config_free(struct config *config);

/* Sets one directive from its words. booting: FIXED ones may be set too. On failure false, config
 * is as it was, and err holds a sentence (Redis' wording where it has one: "argument must be
 * between 1 and 500 inclusive"). CONFIG SET passes its value as one word; directives of several
 * words split it at blanks. */
#define CONFIG_ERROR_SIZE 256
bool config_set(struct config *config, struct slice name, const struct slice *words, int word_count,
                bool booting, char err[CONFIG_ERROR_SIZE]);
/* One line of rename-command; to "": nobody can call it. Only when booting. */
bool config_rename_add(struct config *config, struct slice from, struct slice to,
                       char err[CONFIG_ERROR_SIZE]);
/* The next of config->renames, where *at begins; false: there is none. */
bool config_rename_next(const char **at, struct slice *from, struct slice *to);
/* Relations between directives that no single one can check. */
bool config_validate(const struct config *config, char err[CONFIG_ERROR_SIZE]);

static inline bool config_channels_open(const struct config *config)
{
    return config->acl_pubsub_default == CHANNELS_ALLOWED;
}
/* The name or address, and port, in replicaof. False: this node is nobody's replica. */
bool config_primary(const struct config *config, struct slice *host, uint16_t *port);
/* Of the addresses that the node can reach: AF_INET, AF_INET6, or AF_UNSPEC for both. */
int config_family(const struct config *config);

/* The table, for CONFIG GET and REWRITE: index in [0, config_option_count()). */
int config_option_count(void);
const char *config_option_name(int index);
int config_option_flags(int index);
const char *config_option_help(int index);
/* Returns the allowed values of an enum directive as "a|b|c", or NULL for any other directive. */
const char *config_option_choices(int index);
/* What helps who gives two values and means both, of which the last one counts; NULL: of this
 * directive nobody means two. */
const char *config_option_more(int index);
/* FIXED: why CONFIG SET refuses it. */
const char *config_option_fixed(int index);
/* The value as CONFIG GET prints it, NUL-terminated, allocated: the caller frees it. */
char *config_option_print(const struct config *config, int index);
/* The same; *len: a password may contain zero bytes. */
char *config_option_print_bytes(const struct config *config, int index, size_t *len);
/* As it stands in a file after the name: quoted where needed. The caller frees it. */
char *config_option_print_file(const struct config *config, int index);
/* One word of a line, in the same way; a "#" may begin it. */
char *config_word_print(struct slice word);
bool config_option_is_default(const struct config *config, int index);
int config_option_find(struct slice name); /* -1: unknown */

/* Publication. config_publish() (control thread) takes ownership; the snapshot before it is retired
 * as retired.h says. config_get(): acquire, pairs with publish's release. */
void config_publish(struct config *config);
const struct config *config_get(void);
/* The published value of appendfsync. Any thread may call this, also one that holds no snapshot. */
int config_appendfsync(void);
/* Returns aof-timestamp-enabled. Any thread, like config_appendfsync(). */
bool config_aof_timestamps(void);
/* What must have happened to a write's AOF record before the write is acknowledged. */
enum aof_hold { AOF_HOLD_NONE, AOF_HOLD_WRITTEN, AOF_HOLD_SYNCED };
extern _Atomic(int) config_published_aof_hold;
/* Follows from the published directives. Any thread, like config_appendfsync(). */
static inline enum aof_hold config_aof_hold(void)
{
    return (enum aof_hold)atomic_load_explicit(&config_published_aof_hold, memory_order_relaxed);
}
/* When no reader is left: frees what is published and retired. */
void config_unpublish(void);
