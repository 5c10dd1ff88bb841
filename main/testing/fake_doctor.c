/* Runs slotwire doctor on a fake host: fake_doctor ROOT [FILE]. ROOT/ethtool/NAME holds the ethtool
 * data of an interface: RX ring size, its maximum, the maximum speed and the number of RX queues.
 * Only the port and the lcores of FILE are checked, so the result is independent of the real
 * host. */
#include <stdio.h>
#include <string.h>
#include "config_file.h"
#include "doctor.h"

static struct doctor_files files;

static void query_link(const char *interface, struct doctor_link *out)
{
    char text[64];
    memset(out, 0, sizeof(*out));
    doctor_read(&files, text, sizeof(text), "/ethtool/%s", interface);
    if (sscanf(text, "%u %u %u %u", &out->rx_ring, &out->rx_ring_max, &out->speed_max_mb,
               &out->rx_queues) < 1)
        memset(out, 0, sizeof(*out));
}

int main(int argc, char **argv)
{
    char err[CONFIG_FILE_ERROR_SIZE];
    struct config *config = argc > 2 ? config_new() : NULL;
    struct config_trace *trace = config_trace_new();
    files =
        (struct doctor_files){.root = argc > 1 ? argv[1] : "/nowhere", .query_link = query_link};
    int outcome = DOCTOR_MISUSED;
    if (config == NULL || config_file_load(config, argv[2], trace, err))
        outcome = (int)doctor_run(&files, config, trace, "");
    else
        fprintf(stderr, "%s\n", err);
    config_trace_free(trace);
    config_free(config);
    return outcome;
}
