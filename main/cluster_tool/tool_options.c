#include "tool_options.h"
#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "create_plan.h"
#include "file_line.h"
#include "numbers.h"
#include "text.h"
#include "tool_terminal.h"

#define DEFAULT_PORT 6379
#define WEIGHT_MAX 1e6
#define UNSET UINT_MAX

const char *const tool_metric_names[TOOL_METRICS] = {"slots", "keys", "memory", "load"};

/* The manual page and the shell completion take this list from slotwire --help-all. */
static const struct {
    enum tool_command command;
    const char *name, *arguments, *summary;
} subcommands[] = {
    {COMMAND_CREATE, "create", "... [option ...]", "Join empty nodes into a cluster."},
    {COMMAND_CHECK, "check", "... [option ...]", "Find the failures that would stop a shard."},
    {COMMAND_DIAGNOSE, "diagnose", "... [option ...]",
     "Explain why a shard is down, and how to recover it."},
    {COMMAND_DRAIN, "drain", "... --node NODE | --domain ZONE",
     "Prepare nodes for a planned stop."},
    {COMMAND_RECONCILE, "reconcile", "... --replicas COUNT [option ...]",
     "Make the cluster match a list of members."},
    {COMMAND_REBALANCE, "rebalance", "[option ...]", "Give each primary an equal share."},
    {COMMAND_RESHARD, "reshard", "--to NODE [option ...]", "Move slots to one primary."},
    {COMMAND_BACKUP, "backup", "... DIRECTORY [option ...]", "Save all shards in a directory."},
    {COMMAND_RESTORE, "restore", "DIRECTORY | FILE ... [option ...]",
     "Load a backup or RDB files."},
    {COMMAND_FOLLOW, "follow", "... --source HOST[:PORT]",
     "Make the cluster a standby of another."},
    {COMMAND_SWITCHOVER, "switchover", "... [option ...]",
     "Exchange the roles of a standby and its source."},
    {COMMAND_PROMOTE, "promote", "... --force | --detach",
     "Make a standby writable without a switchover."},
    {COMMAND_SITE_STATUS, "site-status", "... [option ...]",
     "Show the state of a standby or its source."},
};
#define SUBCOMMANDS (sizeof(subcommands) / sizeof(*subcommands))
static_assert(SUBCOMMANDS == COMMAND_CREATE + 1, "each command needs a row");

static const char options_help[] =
    "\n"
    "create and reconcile need every node, arbiters included. Otherwise HOST is any\n"
    "member; of several, the first that answers. NODE is a node's IP:PORT, its ID, or\n"
    "the beginning of its ID. After an interruption, run the same command again.\n"
    "\n"
    "create joins empty nodes, spreading shards and voters over the failure domains:\n"
    "  --replicas COUNT      Replicas per shard (default 1).\n"
    "  --force               Accept a cluster that the loss of one domain would stop.\n"
    "\n"
    "reconcile creates, reconnects, repairs, resizes and spreads the cluster:\n"
    "  --replicas COUNT      Replicas per shard. The number of shards follows.\n"
    "  --prune               Drain and forget the nodes that are not listed.\n"
    "  --prune-only          The same, but exit as soon as there are none.\n"
    "  --readmit             Take back listed nodes that were pruned.\n"
    "  --connect-only        Only reconnect nodes, and create the cluster or readmit.\n"
    "  --watch               Repeat until SIGTERM. Needs --yes.\n"
    "  --wait SECONDS        How long to wait without progress, or with --watch\n"
    "                        before it improves the spread (default 60).\n"
    "  --threshold PERCENT   As for rebalance, and so is --batch.\n"
    "\n"
    "check names each failure domain whose loss would stop a shard or the quorum,\n"
    "also in a Redis or Valkey cluster. For these and the next two:\n"
    "  --zone NODE=ZONE      The node's domain (default: its availability-zone, or\n"
    "                        else its IP address). Repeatable.\n"
    "\n"
    "diagnose names the cause, the copies and the next step for each stopped shard.\n"
    "\n"
    "drain moves the primaries elsewhere, and exits 0 when the nodes can be stopped:\n"
    "  --node NODE           This node. Repeatable.\n"
    "  --domain ZONE         All nodes of this failure domain.\n"
    "  --wait SECONDS        How long to wait for replicas to catch up (default 60).\n"
    "\n"
    "rebalance and reshard move slots between slotwire or Valkey 9 primaries, with\n"
    "atomic slot migrations:\n"
    "  --batch COUNT         Slots per migration (default 512).\n"
    "\n"
    "rebalance gives each primary an equal share:\n"
    "  --by METRIC           slots (default), keys, memory (estimated) or load.\n"
    "  --fill-empty          Include the primaries that have no slots.\n"
    "  --drain NODE          Move all slots off this primary. Repeatable.\n"
    "  --weight NODE=WEIGHT  Its relative share (default 1). Repeatable.\n"
    "  --threshold PERCENT   Move nothing if every primary is this close to its\n"
    "                        share (default 2; 10 for load).\n"
    "  --sample SECONDS      How long to measure the load (default 10).\n"
    "\n"
    "reshard moves slots to one primary:\n"
    "  --to NODE             The target.\n"
    "  --slots RANGES        Move these slots, such as 0-99,4000.\n"
    "  --total COUNT         Move slots until the target has this many.\n"
    "  --from NODE           Take slots only from this primary; all of them without\n"
    "                        --slots or --total. Repeatable.\n"
    "\n"
    "backup saves a slotwire, Redis or Valkey cluster in a new directory. restore\n"
    "loads that, or RDB files, into an empty cluster of any shape:\n"
    "  --replace             Accept existing keys; overwrite those of the same name.\n"
    "  --flush               Delete all keys and functions first.\n"
    "  --slots RANGES        Save, restore or flush only these slots; no functions.\n"
    "  --force               Restore even if the data may not fit, or is not checked.\n"
    "  --allow-eviction      Restore even if a cache may have to evict keys.\n"
    "\n"
    "follow makes the cluster a standby of another, and site-status shows its state:\n"
    "  --source HOST[:PORT]  A node of the active cluster, or of Redis or Valkey.\n"
    "  --replace             Overwrite unrelated keys, and save no diverged writes.\n"
    "  --wait SECONDS        How long to wait for the copy (default 60).\n"
    "\n"
    "switchover makes this standby active and reverses the direction, without loss:\n"
    "  --wait SECONDS        Abort if it takes longer (default 60).\n"
    "  --abort               Cancel a switchover that has not completed.\n"
    "\n"
    "promote makes this standby writable without a switchover:\n"
    "  --force               Replace a lost source. Its latest writes are lost.\n"
    "  --detach              Become an independent copy; the source stays active.\n"
    "  --accept-loss         Also if some slots have no complete copy.\n"
    "  --wait SECONDS        How long to wait for the promotion (default 60).\n"
    "\n"
    "create, reconcile, drain, rebalance and reshard refuse a node that is unfit:\n"
    "  --allow-eviction      Accept one that would have to evict keys. Also for switchover.\n"
    "  --allow-mismatch      Accept one whose configuration differs.\n"
    "\n"
    "Common options:\n"
    "  --dry-run             Print the plan and exit.\n"
    "  -y, --yes             Do not ask for confirmation.\n"
    "  --timeout SECONDS     Limit for connecting, for a reply, and for the nodes\n"
    "                        to agree (default 30; 4 for check, diagnose, drain\n"
    "                        and reconcile).\n"
    "  --user NAME           The ACL user.\n"
    "  --pass-file FILE      Read the password from the first line of FILE.\n"
    "  --askpass             Prompt for the password.\n"
    "  -a, --pass PASSWORD   Visible to other users of this host. The default is\n"
    "                        $SLOTWIRE_PASSWORD, or else $REDISCLI_AUTH.\n"
    "  --tls                 Connect with TLS. The following options imply it.\n"
    "  --cacert FILE         The trusted CAs (default: those of the system).\n"
    "  --cert FILE           The client certificate.\n"
    "  --key FILE            Its private key (default: in the certificate's file).\n"
    "  --sni NAME            The name in every node's certificate (default: the\n"
    "                        node's announced hostname, or else its address).\n"
    "  --any-name            Accept any certificate that a trusted CA has signed.\n";

void tool_usage_print(void)
{
    for (size_t i = 0; i < SUBCOMMANDS; i++)
        printf("%-6s slotwire cluster %s HOST[:PORT] %s\n", i == 0 ? "Usage:" : "",
               subcommands[i].name, subcommands[i].arguments);
    fputs(options_help, stdout);
}

void tool_subcommands_print(void)
{
    for (size_t i = 0; i < SUBCOMMANDS; i++)
        printf("  %-13s  %s\n", subcommands[i].name, subcommands[i].summary);
}

enum option_id {
    OPT_BY = 256, /* rebalance only */
    OPT_FILL_EMPTY,
    OPT_DRAIN,
    OPT_WEIGHT,
    OPT_THRESHOLD,
    OPT_SAMPLE,
    OPT_TO, /* reshard only */
    OPT_SLOTS,
    OPT_TOTAL,
    OPT_FROM,
    OPT_REPLACE, /* restore */
    OPT_FLUSH,
    OPT_BATCH,    /* rebalance and reshard */
    OPT_REPLICAS, /* create and reconcile */
    OPT_FORCE,
    OPT_ZONE, /* those that know failure domains */
    OPT_NODE, /* drain only */
    OPT_DOMAIN,
    OPT_WAIT,
    OPT_SOURCE, /* sites */
    OPT_ABORT,
    OPT_ACCEPT_LOSS,
    OPT_DETACH,
    OPT_PRUNE, /* reconcile only */
    OPT_PRUNE_ONLY,
    OPT_READMIT,
    OPT_CONNECT_ONLY,
    OPT_WATCH,
    OPT_ALLOW_EVICTION, /* those that give nodes a part */
    OPT_ALLOW_MISMATCH,
    OPT_DRY_RUN, /* all */
    OPT_TIMEOUT,
    OPT_USER,
    OPT_PASS_FILE,
    OPT_ASKPASS,
    OPT_TLS, /* these turn on TLS */
    OPT_CACERT,
    OPT_CERT,
    OPT_KEY,
    OPT_SNI,
    OPT_ANY_NAME,
};

static const struct option table[] = {
    {"by", required_argument, NULL, OPT_BY},
    {"fill-empty", no_argument, NULL, OPT_FILL_EMPTY},
    {"drain", required_argument, NULL, OPT_DRAIN},
    {"weight", required_argument, NULL, OPT_WEIGHT},
    {"threshold", required_argument, NULL, OPT_THRESHOLD},
    {"sample", required_argument, NULL, OPT_SAMPLE},
    {"to", required_argument, NULL, OPT_TO},
    {"slots", required_argument, NULL, OPT_SLOTS},
    {"total", required_argument, NULL, OPT_TOTAL},
    {"from", required_argument, NULL, OPT_FROM},
    {"replace", no_argument, NULL, OPT_REPLACE},
    {"flush", no_argument, NULL, OPT_FLUSH},
    {"replicas", required_argument, NULL, OPT_REPLICAS},
    {"force", no_argument, NULL, OPT_FORCE},
    {"zone", required_argument, NULL, OPT_ZONE},
    {"node", required_argument, NULL, OPT_NODE},
    {"domain", required_argument, NULL, OPT_DOMAIN},
    {"wait", required_argument, NULL, OPT_WAIT},
    {"source", required_argument, NULL, OPT_SOURCE},
    {"abort", no_argument, NULL, OPT_ABORT},
    {"accept-loss", no_argument, NULL, OPT_ACCEPT_LOSS},
    {"detach", no_argument, NULL, OPT_DETACH},
    {"prune", no_argument, NULL, OPT_PRUNE},
    {"prune-only", no_argument, NULL, OPT_PRUNE_ONLY},
    {"readmit", no_argument, NULL, OPT_READMIT},
    {"connect-only", no_argument, NULL, OPT_CONNECT_ONLY},
    {"watch", no_argument, NULL, OPT_WATCH},
    {"allow-eviction", no_argument, NULL, OPT_ALLOW_EVICTION},
    {"allow-mismatch", no_argument, NULL, OPT_ALLOW_MISMATCH},
    {"dry-run", no_argument, NULL, OPT_DRY_RUN},
    {"batch", required_argument, NULL, OPT_BATCH},
    {"timeout", required_argument, NULL, OPT_TIMEOUT},
    {"user", required_argument, NULL, OPT_USER},
    {"pass-file", required_argument, NULL, OPT_PASS_FILE},
    {"askpass", no_argument, NULL, OPT_ASKPASS},
    {"tls", no_argument, NULL, OPT_TLS},
    {"cacert", required_argument, NULL, OPT_CACERT},
    {"cert", required_argument, NULL, OPT_CERT},
    {"key", required_argument, NULL, OPT_KEY},
    {"sni", required_argument, NULL, OPT_SNI},
    {"any-name", no_argument, NULL, OPT_ANY_NAME},
    {"pass", required_argument, NULL, 'a'},
    {"yes", no_argument, NULL, 'y'},
    {"help", no_argument, NULL, 'h'},
    {NULL, 0, NULL, 0},
};

/* A word of $(cat FILE) keeps the file's byte order mark and its line's CR. Removes them. */
static char *word_clean(char *word)
{
    struct slice rest = slice_str(word), line = file_line_take(&rest);
    if (rest.len > 0)
        return word;
    char *clean = word + ((const char *)line.data - word);
    clean[line.len] = '\0';
    return clean;
}

static bool number_take(const char *name, unsigned min, unsigned max, unsigned *value)
{
    int64_t number;
    if (!parse_i64(slice_from(optarg, strlen(optarg)), &number) || number < min || number > max)
        return TOOL_FAIL("--%s needs an integer from %u to %u, not '%s'", name, min, max, optarg);
    *value = (unsigned)number;
    return true;
}

static bool metric_take(struct tool_options *o)
{
    for (o->metric = 0; o->metric < TOOL_METRICS; o->metric++)
        if (strcmp(optarg, tool_metric_names[o->metric]) == 0)
            return true;
    return TOOL_FAIL("--by needs slots, keys, memory or load, not '%s'", optarg);
}

static bool node_take(struct tool_options *o, double weight)
{
    if (o->node_count == TOOL_NODE_OPTIONS_MAX)
        return TOOL_FAIL("At most %d nodes can be named", TOOL_NODE_OPTIONS_MAX);
    o->nodes[o->node_count++] = (struct node_option){.name = word_clean(optarg), .weight = weight};
    return true;
}

static bool weight_take(struct tool_options *o)
{
    char *equals = strchr(optarg, '='), *end = NULL;
    double weight = equals ? strtod(equals + 1, &end) : -1;
    if (!equals || end == equals + 1 || *end != '\0' || !(weight >= 0 && weight <= WEIGHT_MAX))
        return TOOL_FAIL("--weight needs NODE=WEIGHT with a weight from 0 to %.0f, not '%s'",
                         WEIGHT_MAX, optarg);
    *equals = '\0';
    return node_take(o, weight);
}

static bool zone_take(struct tool_options *o)
{
    char *equals = strchr(optarg, '=');
    if (!equals || equals[1] == '\0')
        return TOOL_FAIL("--zone needs NODE=ZONE, not '%s'", optarg);
    *equals = '\0';
    if (!node_take(o, 0))
        return false;
    o->nodes[o->node_count - 1].zone = equals + 1;
    return true;
}

static bool slots_take(struct tool_options *o)
{
    for (char *rest = optarg; rest;) {
        const char *range = strsep(&rest, ",");
        unsigned first, last;
        if (!slot_range_parse(range, &first, &last))
            return TOOL_FAIL("--slots needs slots or ranges within 0-%d, not '%s'", SLOTS - 1,
                             range);
        while (first <= last)
            o->slots[first++] = true;
    }
    o->has_slots = true;
    return true;
}

/* The options whose values are not validated here. */
static void plain_take(struct tool_options *o, int id)
{
    o->help |= id == 'h';
    o->yes |= id == 'y';
    o->dry_run |= id == OPT_DRY_RUN;
    o->force |= id == OPT_FORCE;
    o->replace |= id == OPT_REPLACE;
    o->flush |= id == OPT_FLUSH;
    o->abort |= id == OPT_ABORT;
    o->accept_loss |= id == OPT_ACCEPT_LOSS;
    o->detach |= id == OPT_DETACH;
    o->prune |= id == OPT_PRUNE || id == OPT_PRUNE_ONLY;
    o->prune_only |= id == OPT_PRUNE_ONLY;
    o->readmit |= id == OPT_READMIT;
    o->connect_only |= id == OPT_CONNECT_ONLY;
    o->watch |= id == OPT_WATCH;
    o->allow_eviction |= id == OPT_ALLOW_EVICTION;
    o->allow_mismatch |= id == OPT_ALLOW_MISMATCH;
    o->fill_empty |= id == OPT_FILL_EMPTY;
    o->ask_password |= id == OPT_ASKPASS;
    o->any_name |= id == OPT_ANY_NAME;
    o->tls |= id >= OPT_TLS;
    const struct {
        int id;
        const char **value;
    } strings[] = {{OPT_TO, &o->to},         {OPT_USER, &o->user},
                   {'a', &o->password},      {OPT_PASS_FILE, &o->password_file},
                   {OPT_CACERT, &o->cacert}, {OPT_CERT, &o->cert},
                   {OPT_KEY, &o->key},       {OPT_SNI, &o->sni},
                   {OPT_DOMAIN, &o->domain}, {OPT_SOURCE, &o->source}};
    for (size_t i = 0; i < sizeof(strings) / sizeof(*strings); i++)
        if (strings[i].id == id)
            *strings[i].value = optarg;
}

/* Returns the commands that have the option, or NULL if all do. */
static const char *commands_of(int id)
{
    if (id < OPT_BY || id >= OPT_DRY_RUN)
        return NULL;
    if (id == OPT_ALLOW_EVICTION)
        return "create, reconcile, drain, rebalance and reshard, and of restore and switchover";
    if (id == OPT_ALLOW_MISMATCH)
        return "create, reconcile, drain, rebalance and reshard";
    if (id >= OPT_PRUNE)
        return "reconcile";
    if (id == OPT_THRESHOLD)
        return "rebalance and reconcile";
    if (id == OPT_SLOTS)
        return "reshard, backup and restore";
    if (id == OPT_REPLACE || id == OPT_FLUSH)
        return id == OPT_FLUSH ? "restore" : "restore and follow";
    if (id >= OPT_SOURCE)
        return id == OPT_SOURCE ? "follow" : id == OPT_ABORT ? "switchover" : "promote";
    if (id == OPT_WAIT || id == OPT_FORCE)
        return id == OPT_WAIT ? "drain, follow, switchover and promote, and of reconcile"
                              : "create, restore and promote";
    if (id >= OPT_NODE)
        return "drain";
    if (id >= OPT_REPLICAS)
        return id == OPT_ZONE ? "create and check, and of diagnose and drain"
                              : "create and reconcile";
    if (id == OPT_BATCH)
        return "rebalance and reshard, and of reconcile";
    return id >= OPT_TO ? "reshard" : "rebalance";
}

static bool option_take(struct tool_options *o, int id, const char *name)
{
    const char *commands = commands_of(id);
    if (commands && !strstr(commands, o->command_name))
        return TOOL_FAIL("--%s is an option of %s", name, commands);
    if (id == OPT_DOMAIN && o->domain)
        return TOOL_FAIL("Give only one --domain; --node adds further nodes");
    if (id == OPT_TO || id == OPT_SOURCE || id == OPT_ZONE || id == OPT_DOMAIN)
        optarg = word_clean(optarg);
    switch (id) {
    case OPT_ZONE:
        return zone_take(o);
    case OPT_REPLICAS:
        return number_take(name, 0, CREATE_NODES_MAX - 1, &o->replicas);
    case OPT_BY:
        return metric_take(o);
    case OPT_DRAIN:
    case OPT_FROM:
        return node_take(o, 0);
    case OPT_NODE:
        o->names_node = true;
        return node_take(o, 0);
    case OPT_WAIT:
        return number_take(name, 0, 86400, &o->wait_s);
    case OPT_WEIGHT:
        return weight_take(o);
    case OPT_SLOTS:
        return slots_take(o);
    case OPT_THRESHOLD:
        return number_take(name, 0, 99, &o->threshold_percent);
    case OPT_SAMPLE:
        return number_take(name, 1, 86400, &o->sample_s);
    case OPT_TOTAL:
        return number_take(name, 1, SLOTS, &o->total);
    case OPT_BATCH:
        return number_take(name, 1, SLOTS, &o->batch_slots);
    case OPT_TIMEOUT:
        return number_take(name, 1, 86400, &o->timeout_s);
    default:
        plain_take(o, id);
        return true;
    }
}

bool tool_address_parse(const char *text, char host[NODE_HOST_SIZE], unsigned *port)
{
    char with_port[NODE_HOST_SIZE + 16];
    for (const char *at = text; *at; at++)
        if (!isgraph((unsigned char)*at))
            return TOOL_FAIL("Invalid address: '%.*s' is followed by the character \\x%02x. Save a "
                             "list as UTF-8, and pass each address as an argument of its own",
                             (int)(at - text), text, (unsigned char)*at);
    const char *colon = strrchr(text, ':');
    /* An IPv6 address has a port only after brackets. */
    bool has_port = colon && (colon == strchr(text, ':') || colon[-1] == ']');
    snprintf(with_port, sizeof(with_port), "%s:%d", text, DEFAULT_PORT);
    if (!node_address_parse(has_port ? text : with_port, host, port) || !host[0])
        return TOOL_FAIL("Invalid address '%s': expected HOST, HOST:PORT or [IPV6]:PORT", text);
    return true;
}

static bool password_file_read(struct tool_options *o)
{
    FILE *file = fopen(o->password_file, "r");
    if (!file)
        return TOOL_FAIL("Cannot open %s: %s", o->password_file, strerror(errno));
    bool has_line = fgets(o->password_read, sizeof(o->password_read), file) != NULL;
    fclose(file);
    if (!has_line)
        return TOOL_FAIL("Cannot read a password from %s", o->password_file);
    struct slice text = slice_str(o->password_read), line = file_line_take(&text);
    memmove(o->password_read, line.data, line.len);
    o->password_read[line.len] = '\0';
    o->password = o->password_read;
    return true;
}

static bool password_get(struct tool_options *o)
{
    if (o->ask_password + (o->password != NULL) + (o->password_file != NULL) > 1)
        return TOOL_FAIL("Give only one of --pass, --pass-file and --askpass");
    if (o->password_file)
        return password_file_read(o);
    if (o->ask_password)
        o->password = getpass("Password: ");
    if (!o->password)
        o->password = getenv("SLOTWIRE_PASSWORD");
    if (!o->password)
        o->password = getenv("REDISCLI_AUTH");
    return true;
}

static bool combination_check(const struct tool_options *o)
{
    bool reshard = o->command == COMMAND_RESHARD;
    if (reshard && !o->to)
        return TOOL_FAIL("reshard needs --to NODE");
    if (reshard && !o->has_slots && o->total == 0 && o->node_count == 0)
        return TOOL_FAIL("reshard needs --slots, --total or --from");
    if (o->has_slots && o->total > 0)
        return TOOL_FAIL("Give only one of --slots and --total");
    if (o->command == COMMAND_DRAIN && !o->names_node && !o->domain)
        return TOOL_FAIL("drain needs --node NODE or --domain ZONE");
    if (o->command == COMMAND_FOLLOW && !o->source)
        return TOOL_FAIL("follow needs --source HOST[:PORT]");
    if (o->command == COMMAND_PROMOTE && !o->force && !o->detach)
        return TOOL_FAIL("promote loses the latest writes, and needs --force. While the source is "
                         "running, use switchover, or --detach for a drill");
    if (o->command == COMMAND_RECONCILE && o->replicas == UNSET)
        return TOOL_FAIL("reconcile needs --replicas COUNT");
    if (o->watch && (!o->yes || o->dry_run || o->prune_only))
        return TOOL_FAIL("--watch needs --yes, and excludes --dry-run and --prune-only");
    if (o->watch && o->readmit)
        return TOOL_FAIL("--watch excludes --readmit, because its list may become outdated");
    if (o->connect_only && o->prune)
        return TOOL_FAIL("--connect-only excludes --prune");
    if (o->key && !o->cert)
        return TOOL_FAIL("--key needs --cert");
    return true;
}

static bool command_take(struct tool_options *o, const char *name)
{
    struct text names = {0};
    for (size_t i = 0; i < SUBCOMMANDS; i++) {
        if (strcmp(name, subcommands[i].name) == 0) {
            o->command = subcommands[i].command;
            o->command_name = subcommands[i].name;
            return true;
        }
    }
    for (size_t i = 0; i < SUBCOMMANDS; i++)
        text_printf(&names, "%s%s",
                    i == 0                ? ""
                    : i + 1 < SUBCOMMANDS ? ", "
                                          : " or ",
                    subcommands[i].name);
    tool_error("Expected %s; see 'slotwire cluster --help'", names.data);
    free(names.data);
    return false;
}

/* Removes the empty lines of a list, but not an empty argument. Returns the new count. */
static int addresses_clean(int count, char **words)
{
    int kept = 0;
    for (int i = 0; i < count; i++) {
        bool was_empty = words[i][0] == '\0';
        char *word = word_clean(words[i]);
        if (word[0] || was_empty)
            words[kept++] = word;
    }
    return kept;
}

static bool addresses_take(struct tool_options *o, int count, char **words)
{
    char host[NODE_HOST_SIZE];
    unsigned port;
    if (o->command == COMMAND_BACKUP || o->command == COMMAND_RESTORE) {
        if (count < 2)
            return TOOL_FAIL("%s needs an address and a path; see 'slotwire cluster --help'",
                             o->command_name);
        o->path_count = o->command == COMMAND_BACKUP ? 1 : (unsigned)count - 1;
        count -= (int)o->path_count;
        o->paths = words + count;
    }
    count = addresses_clean(count, words);
    bool lists_all = o->command == COMMAND_CREATE || o->command == COMMAND_RECONCILE;
    if (lists_all && (count < 1 || count > CREATE_NODES_MAX))
        return TOOL_FAIL("%s needs the addresses of 1 to %d nodes; see 'slotwire cluster --help'",
                         o->command_name, CREATE_NODES_MAX);
    bool takes_several = o->command > COMMAND_RESHARD;
    if (count < 1 || (count > 1 && !takes_several))
        return TOOL_FAIL("%s needs the address of one node; see 'slotwire cluster --help'",
                         o->command_name);
    o->addresses = words;
    o->address_count = (unsigned)count;
    for (int i = 0; i < count; i++)
        if (!tool_address_parse(words[i], host, &port))
            return false;
    return true;
}

bool tool_options_parse(struct tool_options *o, int argc, char **argv)
{
    const char *command = argc > 1 ? argv[1] : "";
    int id, index = 0;
    o->batch_slots = 512;
    o->sample_s = 10;
    o->wait_s = 60;
    o->threshold_percent = UNSET;
    o->help = strcmp(command, "--help") == 0 || strcmp(command, "-h") == 0;
    if (!o->help && !command_take(o, command))
        return false;
    /* Some are run while machines are down. Their limit leaves time for three SYNs. */
    o->timeout_s = o->command >= COMMAND_CHECK && o->command != COMMAND_CREATE ? 4 : TOOL_TIMEOUT_S;
    o->replicas = o->command == COMMAND_RECONCILE ? UNSET : 1;
    /* getopt_long() starts its own error messages with the first word. */
    argc--;
    argv++;
    argv[0] = "slotwire";
    while (!o->help && (id = getopt_long(argc, argv, "a:yh", table, &index)) != -1)
        if (id == '?' || !option_take(o, id, table[index].name))
            return false;
    if (o->help)
        return true;
    if (o->threshold_percent == UNSET)
        o->threshold_percent = o->metric == BY_LOAD ? 10 : 2;
    return addresses_take(o, argc - optind, argv + optind) && combination_check(o) &&
           password_get(o);
}
