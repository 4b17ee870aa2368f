# Sets the job's IDs. It follows the job's settings in `.slurm/common`.

_index=${_is_array:+$RIMROCK_RUN_PARAMETER}
_long_id=$RIMROCK_RUN_NUMBER${_index:+_$_index}
_id=$_long_id
# The last task of an array has the array's own number.
[ -z "$RIMROCK_RUN_LAST_NUMBER" ] || _id=$((RIMROCK_RUN_NUMBER + RIMROCK_RUN_INSTANCE % (RIMROCK_RUN_LAST_NUMBER - RIMROCK_RUN_NUMBER + 1)))
