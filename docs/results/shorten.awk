# Leaves out the sections of a passed run's report.md that only list checks which held, or raw costs.
/^#/ { is_left_out = /^### (All fault scenarios|CPU and I\/O per order|Results by invariant)$/ }
# A rule precedes the line to cite.
/^---$/ { is_left_out = 0; print "[report.html](report.html), [report.csv](report.csv) and [report.json](report.json) have the results of every row.\n" }
!is_left_out
