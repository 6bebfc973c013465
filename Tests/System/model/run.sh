#!/bin/sh
## search all states of the model of Raft: WHAT=cluster
# Checks the models with spin: each cluster must keep all properties, and each planted mistake must break one.
# `run.sh CLUSTER [MISTAKE]` runs one search and prints its counterexample.
set -eu

sh "$(dirname "$0")/../../../scripts/packages.sh" model
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
cp "$(dirname "$0")"/*.pml "$work"
cd "$work"

# The top of each model explains the parameters.
parameters() {
    case $1 in
    witness) set -- MEMBERS=3 TERMS=3 ENTRIES=2 LEADS=3 FIRST=3 ROTS=4 WIPES=4 BEFORE=7 AFTER=7 ;;
    damaged) set -- MEMBERS=3 TERMS=3 ENTRIES=2 LEADS=7 FIRST=7 ROTS=4 WIPES=0 BEFORE=7 AFTER=7 ;;
    wiped) set -- MEMBERS=3 TERMS=3 ENTRIES=2 LEADS=7 FIRST=7 ROTS=0 WIPES=4 BEFORE=7 AFTER=7 ;;
    five) set -- MEMBERS=5 TERMS=2 ENTRIES=1 LEADS=3 FIRST=1 ROTS=0 WIPES=16 BEFORE=31 AFTER=31 ;;
    replaced) set -- MEMBERS=4 TERMS=2 ENTRIES=2 LEADS=3 FIRST=1 ROTS=0 WIPES=12 BEFORE=7 AFTER=11 ;;
    rolledback) set -- MEMBERS=3 TERMS=2 ENTRIES=2 ;;
    *) echo "unknown cluster: $1" >&2; exit 2 ;;
    esac
    printf '#define %s\n' "$@" | tr '=' ' '
}

# search CLUSTER MISTAKE PROPERTY: sets `broken` to the broken property, or to `none` after a complete search.
# It checks only PROPERTY, or all properties if that is `none`.
search() {
    {
        parameters "$1"
        echo "#define MISTAKE $2"
        for property in one_leader_in_a_term committed_entries_stay reads_are_fresh \
            logs_do_not_blend a_quorum_goes_on stops_have_a_cause; do
            case $3 in none | "$property") checks=1 ;; *) checks=0 ;; esac
            echo "#define CHECKS_$property $checks"
        done
        case $1 in rolledback) echo '#include "histories.pml"' ;; *) echo '#include "raft.pml"' ;; esac
    } >model.pml
    # -o2 keeps the variables that only the properties read.
    spin -o2 -a model.pml
    if [ "$2" = NONE ]; then level=-O1; else level=-O0; fi
    gcc -w "$level" -DSAFETY -DNOREDUCE -DMEMLIM=2048 -o pan pan.c
    ./pan -n -w22 >report
    broken=$(sed -n 's/^pan:1: assertion violated \([a-z_]*\) .*/\1/p' report)
    if [ -z "$broken" ]; then
        if ! grep -q 'errors: 0$' report || grep -Eq 'not completed|too small|MEMLIM|out of memory' report; then
            cat report >&2
            echo "$1: the search is incomplete" >&2
            exit 2
        fi
        broken=none
    fi
    echo "$1, mistake $2: $(awk '/states, stored/ { print $1 }' report) states, broken property: $broken"
}

# check CLUSTER MISTAKE PROPERTY: fails unless the search breaks this property.
check() {
    search "$@"
    [ "$broken" != "$3" ] || return 0
    [ "$broken" = none ] || spin -o2 -T -t model.pml | grep -E '^[0-4] '
    echo "FAILED: expected $3. To repeat: sh Tests/System/model/run.sh $1 $2" >&2
    exit 1
}

if [ $# -gt 0 ]; then
    check "$1" "${2:-NONE}" none
    exit
fi
for cluster in witness damaged wiped five replaced rolledback; do check "$cluster" NONE none; done
check damaged IGNORES_MARK committed_entries_stay
check wiped IGNORES_EMPTY_DISK one_leader_in_a_term
check witness TRUSTS_OWN_TERM committed_entries_stay
check witness ASKS_NO_VOTER reads_are_fresh
check witness ANSWERS_COMMIT committed_entries_stay
check witness CONFIRMS_READS reads_are_fresh
check five ASKS_MAJORITY one_leader_in_a_term
check replaced SKIPS_JOINT committed_entries_stay
check rolledback COMPARES_TERMS logs_do_not_blend
check rolledback COMPARES_COMMITTED logs_do_not_blend
check rolledback STOPS_AT_ONCE a_quorum_goes_on
