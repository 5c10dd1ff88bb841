/* Formats the doctor's findings for the user. */
#pragma once
#include <stdio.h>
#include "doctor_check.h"

/* Lists the host's NICs, each with the problems that prevent a node from using it. */
void doctor_report_nics(const struct doctor_devices *devices, const struct doctor_machine *machine,
                        FILE *out);
/* Lists the members of a bond. */
void doctor_report_bond(const struct doctor_device *first, const struct doctor_device *second,
                        FILE *out);
/* Prints the findings and a summary. device is the device that was checked, or NULL. */
void doctor_report(const struct doctor_findings *findings, const struct doctor_device *device,
                   FILE *out);
/* Formats the fatal findings and their remedies as one line, or "" if there are none. A finding
 * that does not fit is omitted entirely, because a truncated command is useless. */
void doctor_format_fatal(const struct doctor_findings *findings, char *text, size_t size);
