#include "doctor_report.h"
#include <string.h>

static void device_print(const struct doctor_device *d, FILE *out)
{
    fprintf(out, "%s", d->address[0] == '\0' ? d->interface : d->address);
    if (d->vendor != 0)
        fprintf(out, " (%04x:%04x)", d->vendor, d->model);
    if (d->interface[0] != '\0' && d->address[0] != '\0')
        fprintf(out, ", %s", d->interface);
    if (d->kernel_driver[0] != '\0')
        fprintf(out, ", bound to %s", d->kernel_driver);
    if (d->driver.name[0] != '\0')
        fprintf(out, ", DPDK driver %s", d->driver.name);
    if (d->numa_node >= 0)
        fprintf(out, ", NUMA node %d", d->numa_node);
}

void doctor_report_nics(const struct doctor_devices *devices, const struct doctor_machine *machine,
                        FILE *out)
{
    char why[2048];
    for (int i = 0; i < devices->count; i++) {
        const struct doctor_device *d = &devices->device[i];
        struct doctor_findings findings = {0};
        doctor_check_device(d, machine, &findings);
        doctor_format_fatal(&findings, why, sizeof(why));
        device_print(d, out);
        fprintf(out, "\n      %s\n",
                d->routed        ? "in use by the host: carries the default route"
                : why[0] == '\0' ? "ready for a node"
                                 : why);
    }
    fputs("\n", out);
}

static bool topic_found(const struct doctor_findings *findings, int topic)
{
    for (int i = 0; i < findings->count; i++)
        if ((int)findings->all[i].topic == topic)
            return true;
    return false;
}

static void topics_print(const struct doctor_findings *findings, bool seen, FILE *out)
{
    const char *before = seen ? "OK: " : "Not checked (no data, or not applicable): ";
    for (int topic = 0; topic < DOCTOR_TOPICS; topic++) {
        if (((findings->seen >> topic & 1) != 0) != seen || topic_found(findings, topic))
            continue;
        fprintf(out, "%s%s", before, doctor_topic_name((enum doctor_topic)topic));
        before = ", ";
    }
    if (strcmp(before, ", ") == 0)
        fputs("\n", out);
}

static const char *mark_of(const struct doctor_finding *f)
{
    return f->fatal ? "STOP" : f->of_user ? "user" : "slow";
}

static const char *conclusion(const struct doctor_findings *findings)
{
    if (doctor_has_fatal(findings))
        return "The node will not start until the STOP findings are fixed.";
    for (int i = 0; i < findings->count; i++)
        if (findings->all[i].of_user)
            return "Findings marked \"user\" prevent startup only when the current user runs the "
                   "node.";
    return "The node can start. Findings marked \"slow\" reduce its performance.";
}

void doctor_report_bond(const struct doctor_device *first, const struct doctor_device *second,
                        FILE *out)
{
    const struct doctor_device *members[] = {first, second};
    for (int i = 0; i < 2; i++) {
        fprintf(out, "Bond member %d: ", i);
        if (members[i] != NULL && members[i]->present)
            device_print(members[i], out);
        else
            fputs("not found", out);
        fputs("\n", out);
    }
    fputs("\n", out);
}

void doctor_report(const struct doctor_findings *findings, const struct doctor_device *device,
                   FILE *out)
{
    if (device != NULL && device->present) {
        device_print(device, out);
        fputs("\n\n", out);
    }
    for (int i = 0; i < findings->count; i++) {
        const struct doctor_finding *f = &findings->all[i];
        fprintf(out, "%s %s: %s\n     Fix: %s\n", mark_of(f), doctor_topic_name(f->topic), f->what,
                f->remedy);
    }
    if (findings->count > 0)
        fputs("\n", out);
    topics_print(findings, true, out);
    topics_print(findings, false, out);
    if (findings->count == 0)
        fputs("No problems found.\n", out);
    else
        fprintf(out, "%s\n", conclusion(findings));
}

void doctor_format_fatal(const struct doctor_findings *findings, char *text, size_t size)
{
    size_t len = 0;
    for (int i = 0; i < findings->count; i++) {
        const struct doctor_finding *f = &findings->all[i];
        if (!f->fatal)
            continue;
        size_t more = (size_t)snprintf(text + len, size - len, "%s%s (fix: %s)",
                                       len == 0 ? "" : "; ", f->what, f->remedy);
        if (more >= size - len)
            break;
        len += more;
    }
    text[len] = '\0';
}
