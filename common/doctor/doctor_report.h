/* The findings, for a reader. */
#pragma once
#include <stdio.h>
#include "doctor_check.h"

/* Each of the machine's cards, and what a node would need to have it. */
void doctor_report_nics(const struct doctor_devices *devices, const struct doctor_machine *machine,
                        FILE *out);
/* device: the one that was looked at, or NULL. */
void doctor_report(const struct doctor_findings *findings, const struct doctor_device *device,
                   FILE *out);
/* What stops the node, in one line with the commands that help; "" when nothing does. What does not
 * fit is left out whole: half a command is none. */
void doctor_format_fatal(const struct doctor_findings *findings, char *text, size_t size);
