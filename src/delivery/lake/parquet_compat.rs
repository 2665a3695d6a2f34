//! Reads Parquet files that another engine or another version of the hub may have written.

use std::sync::Arc;

use bytes::Bytes;
use deltalake_core::{
    arrow::{
        array::{RecordBatch, new_null_array},
        compute::cast,
        datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit},
    },
    parquet::{
        arrow::arrow_reader::{ArrowReaderOptions, ParquetRecordBatchReaderBuilder},
        basic::Type,
        errors::ParquetError,
    },
};

/// Opens a Parquet file, reading Spark's INT96 timestamps as microseconds. Nanoseconds would overflow before 1677 and
/// after 2262.
pub(super) fn open(bytes: Bytes) -> Result<ParquetRecordBatchReaderBuilder<Bytes>, ParquetError> {
    let opened = ParquetRecordBatchReaderBuilder::try_new(bytes.clone())?;
    let stored = opened.parquet_schema().root_schema().get_fields();
    let is_int96 =
        |index: usize| stored.get(index).is_some_and(|one| one.is_primitive() && one.get_physical_type() == Type::INT96);
    if !(0..stored.len()).any(is_int96) {
        return Ok(opened);
    }
    let micros = |field: &Field| field.clone().with_data_type(DataType::Timestamp(TimeUnit::Microsecond, None));
    let fields = opened.schema().fields().iter().enumerate();
    let fields: Vec<Field> =
        fields.map(|(index, field)| if is_int96(index) { micros(field) } else { Field::clone(field) }).collect();
    ParquetRecordBatchReaderBuilder::try_new_with_options(
        bytes,
        ArrowReaderOptions::new().with_schema(Arc::new(Schema::new(fields))),
    )
}

/// Converts a batch to `schema`. Missing columns become null, and other types are cast.
pub(super) fn align(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, ParquetError> {
    let mut arrays = Vec::with_capacity(schema.fields().len());
    for field in schema.fields() {
        arrays.push(match batch.column_by_name(field.name()) {
            Some(column) if column.data_type() == field.data_type() => Arc::clone(column),
            Some(column) => cast(column, field.data_type())?,
            None => new_null_array(field.data_type(), batch.num_rows()),
        });
    }
    Ok(RecordBatch::try_new(Arc::clone(schema), arrays)?)
}

#[cfg(test)]
mod tests {
    use deltalake_core::{
        arrow::{array::AsArray, datatypes::TimestampMicrosecondType},
        parquet::{
            data_type::{Int96, Int96Type},
            file::writer::SerializedFileWriter,
            schema::parser::parse_message_type,
        },
    };

    use super::*;

    /// Read as nanoseconds, this date would overflow to the year 1816.
    #[test]
    fn reads_a_spark_int96_timestamp_of_the_year_9999() {
        let stored = Arc::new(parse_message_type("message spark_schema { optional int96 paid_at; }").unwrap());
        let mut writer = SerializedFileWriter::new(Vec::new(), stored, Arc::default()).unwrap();
        let mut group = writer.next_row_group().unwrap();
        let mut column = group.next_column().unwrap().unwrap();
        // The nanoseconds of the day in two 32-bit words, followed by the Julian day.
        column.typed::<Int96Type>().write_batch(&[Int96::from(vec![0, 0, 5_373_484])], Some(&[1]), None).unwrap();
        column.close().unwrap();
        group.close().unwrap();
        let read = open(writer.into_inner().unwrap().into()).unwrap().build().unwrap().next().unwrap().unwrap();
        let kind = DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()));
        let aligned = align(&read, &Arc::new(Schema::new(vec![Field::new("paid_at", kind, true)]))).unwrap();
        assert_eq!(aligned.column(0).as_primitive::<TimestampMicrosecondType>().value(0), 253_402_214_400_000_000);
    }
}
