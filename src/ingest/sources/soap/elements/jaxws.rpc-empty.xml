<?xml version="1.0" ?><S:Envelope xmlns:S="http://schemas.xmlsoap.org/soap/envelope/"><S:Body><ns2:listResponse xmlns:ns2="http://svc/"><return/></ns2:listResponse></S:Body></S:Envelope>
